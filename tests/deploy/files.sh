#!/usr/bin/env bash
# Checks what is in deploy/ without running it: Dockerfile, compose, Kubernetes, Prometheus, systemd.
# Then the workflows that test and release, and the licenses of all dependencies. Needs Debian's
# prometheus (promtool), systemd, python3-venv, and node.
set -euo pipefail
cd "$(dirname "$0")/../.."

tools=target/deploy-tools
mkdir -p "$tools"
if ! cmp -s tests/deploy/requirements.txt "$tools/requirements.txt"; then
  python3 -m venv --clear "$tools/python"
  "$tools/python/bin/pip" install --quiet --requirement tests/deploy/requirements.txt
  npm install --silent --no-audit --no-fund --prefix "$tools" @kubernetes-models/prometheus-operator@6.0.0 actionlint@2.0.6
  cp tests/deploy/requirements.txt "$tools/requirements.txt"
fi
PATH=$PWD/$tools/python/bin:$PATH

check() { echo "-- $1"; }

check 'Dockerfile'
hadolint deploy/Dockerfile deploy/*/Dockerfile
if grep -nE '^# *syntax|--mount|--link|--chmod|--start-interval=|<<|[$]BUILDPLATFORM' deploy/Dockerfile deploy/*/Dockerfile; then
  echo "Docker's older builder does not know this" && exit 1
fi
# The image compiles its dependencies from the skeleton, so that must choose the same crates and features.
skeleton=$(mktemp -d)
deploy/skeleton.sh "$skeleton"
dependencies() { cargo tree --locked --package "$1" --edges normal,build --format '{p} {f}' | sed 's| (/[^)]*)||'; }
for program in tracker peer; do
  real=$(dependencies $program)
  diff <(echo "$real") <(cd "$skeleton" && dependencies $program)
done
rm -r "$skeleton"

check 'compose'
python3 tests/deploy/compose.py deploy/compose.yaml
python3 tests/deploy/compose.py deploy/server/compose.yaml

check 'Kubernetes'
for folder in base overlays/several-nodes plain/one-node plain/several-nodes; do
  rendered=$tools/${folder//\//-}.yaml
  kubectl kustomize "deploy/k8s/$folder" >"$rendered"
  # A cluster without the Prometheus operator refuses a ServiceMonitor, and one with it must not lose its own.
  [[ $folder == plain/* ]] && monitors=0 || monitors=1
  [ "$(grep -c '^kind: ServiceMonitor' "$rendered")" = "$monitors" ] || { echo "$folder must have $monitors ServiceMonitors"; exit 1; }
  # The one kind that is not Kubernetes' own is checked below.
  kubernetes-validate --strict --quiet "$rendered" |
    { grep -v "Couldn't find schema for kind ServiceMonitor" || true; }
done
python3 -c 'import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)' \
  <deploy/k8s/base/servicemonitor.yaml >"$tools/servicemonitor.json"
(cd "$tools" && node --input-type=module -e '
  import { readFileSync } from "node:fs"
  import { ServiceMonitor } from "@kubernetes-models/prometheus-operator/monitoring.coreos.com/v1/ServiceMonitor"
  new ServiceMonitor(JSON.parse(readFileSync("servicemonitor.json"))).validate()
')

check 'Prometheus'
promtool check config --syntax-only deploy/prometheus/prometheus.yml
promtool check rules deploy/prometheus/rules.yml deploy/prometheus/alerts.yml
promtool test rules tests/deploy/alerts.test.yml
# An alert without a test, or without a word on what to do, is not finished.
sed -n 's/.*- alert: //p' deploy/prometheus/alerts.yml | while read -r alert; do
  grep -q "alertname: $alert\$" tests/deploy/alerts.test.yml || { echo "no test of $alert"; exit 1; }
  sed -n "/- alert: $alert\$/,/^\$/p" deploy/prometheus/alerts.yml | grep 'description: ' >/dev/null || { echo "$alert has no description"; exit 1; }
done

check 'systemd'
units=$(mktemp -d)
trap 'rm -rf "$units"' EXIT
# The programs need not be installed for this.
sed 's|=/usr/bin/[a-z]*|=/bin/true|' deploy/systemd/easypeers-tracker.service >"$units/easypeers-tracker.service"
sed 's|=/usr/bin/[a-z]*|=/bin/true|' deploy/systemd/easypeers-peer@.service >"$units/easypeers-peer@.service"
cp deploy/systemd/easypeers-tracker.socket "$units/"
said=$(systemd-analyze verify --man=no "$units"/* 2>&1)
[ -z "$said" ] || { echo "$said"; exit 1; }
# In tenths, "2.0 OK" and better; what is open is what the programs do: sockets, the host's network.
for unit in easypeers-tracker.service easypeers-peer@.service; do
  systemd-analyze security --offline=true --no-pager --threshold=20 "deploy/systemd/$unit" | tail -1
done

check 'workflows'
# A newer clippy has new lints, so the workflows name the version of Rust that the image uses.
rust=$(sed -n 's/^FROM .* rust:\([0-9.]*\)-.*/\1/p' deploy/Dockerfile)
for workflow in .github/workflows/*; do
  grep -qx "  RUSTUP_TOOLCHAIN: $rust" "$workflow" || { echo "$workflow does not name Rust $rust"; exit 1; }
done
zizmor --quiet --offline .github/workflows
workflows=$PWD/.github/workflows
(cd "$tools" && node --input-type=module -e '
  import { readFileSync } from "node:fs"
  import { createLinter } from "actionlint"
  // A linter can crash when it gets a second file.
  const lint = async file => (await createLinter())(readFileSync(file, "utf8"), file)
  const all = []
  for (const file of process.argv.slice(1)) all.push(...await lint(file))
  const found = all
    // It is older than the machines that are asked for.
    .filter(({ kind }) => kind !== "runner-label")
  for (const { file, line, message } of found) console.error([file, line, message].join(":"))
  process.exit(found.length && 1)
' "$workflows"/*)

check 'licenses and sources of all dependencies'
cargo deny --log-level error check licenses bans sources

echo 'ok: deploy/'
