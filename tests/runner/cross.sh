# shellcheck shell=bash
# Compiles both programs for another system. tests/windows.sh and tests/macos.sh source this file.

# shellcheck source=deploy/target.sh
. deploy/target.sh

# Fails at a warning too. Code for other systems is not linted anywhere else.
cross() ( # check|build TARGET FOLDER
  use_target "$2"
  # Without optimisation and debug information, which only cost time here.
  export CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
  log=$(mktemp)
  trap 'rm -f "$log"' EXIT
  cargo "$1" "${target_flags[@]}" --color never --locked --keep-going -p tracker -p peer --target "$2" --target-dir "$3" 2>&1 | tee "$log"
  if grep -E '^warning: .* generated [0-9]+ warning' "$log"; then
    exit 1
  fi
  echo "ok: $2"
)
