# shellcheck shell=bash
# What the scripts `install-LANGUAGE FOLDER` share. They use no server, so `../run` can keep their result.
set -euo pipefail
mkdir -p "$1"
room=$(realpath "$1")
cd "$(dirname "$0")/../../.."

fail() {
  echo "error: $1" >&2
  exit 1
}

quietly() { "$@" >"$room/log" 2>&1 || fail "$* failed in $PWD:"$'\n'"$(cat "$room/log")"; }

# Writes an executable into the folder. The runner takes each one in `tests` for a test.
write_script() { # name, word...
  printf '#!/usr/bin/env bash\nexec %s"$@"\n' "$(printf '%q ' "${@:2}")" >"$room/$1"
  chmod +x "$room/$1"
}

# Whether TENURE_SKIP has `releases`. If so, this leaves an empty test, which the runner reports as skipped.
skips_released_client() { # commit
  [[ ",${TENURE_SKIP:-}," == *,releases,* ]] && touch "$room/tests/client_of_$1"
}
