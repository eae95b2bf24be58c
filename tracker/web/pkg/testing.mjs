// peer/js/testing.mjs
import { createTestNetwork } from "./testing.cjs";
export {
  createTestNetwork
};
