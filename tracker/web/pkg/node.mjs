// peer/js/node.mjs
import Easypeers from "./node.cjs";
var node_default = Easypeers;
export {
  Easypeers,
  node_default as default
};
