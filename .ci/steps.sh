# shellcheck shell=bash
# What `quick`, `run`, `long` and `soak` share: the build, how steps are chosen and counted, and how a seed is run.
# It needs CARGO_TARGET_DIR, which `checkout.sh` sets.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit
# The caller's settings must not choose other seeds or builds.
unset RUSTFLAGS RUST_TEST_THREADS TENURE_SEED TENURE_SEEDS TENURE_MOVES TENURE_RELEASES TENURE_SLOW_DISKS TENURE_TEST_PART TENURE_TEST_PACKAGES \
  TENURE_FULL_SIZE TENURE_PROGRAM ONLY FULL BURST CYCLES CROWDS "${!PROPTEST_@}"
CARGO_TARGET_DIR=$(realpath -m "$CARGO_TARGET_DIR")
export CARGO_TARGET_DIR
export CARGO_TERM_COLOR=never
unset CARGO_INCREMENTAL # the profiles decide
export PATH="$PATH:/usr/sbin:$CARGO_TARGET_DIR/tools/bin"
built="$CARGO_TARGET_DIR/ci"
logs="$CARGO_TARGET_DIR/logs/${0##*/}"
totals="$logs/totals" # a file, since steps run side by side
rm -rf "$logs.previous" && mkdir -p "$logs" && mv "$logs"{,.previous} && mkdir "$logs" && : >"$totals" || exit

# Chooses steps: those among the arguments, or without any all of the list.
choose() { # list, name...
  local all=$1 name
  shift
  for name; do
    [[ " $all " == *" $name "* ]] && continue
    echo "error: there is no step $name. The steps are: $all" >&2
    exit 2
  done
  chosen=" ${*:-$all} "
}

is_chosen() { [[ $chosen == *" $1 "* ]]; }

is_skipped() { [[ ",${TENURE_SKIP:-}," == *",$1,"* ]]; }

# Also chooses a step if one of those that need it is chosen.
choose_for() { # step, name...
  local name
  for name in "${@:2}"; do
    if is_chosen "$name"; then chosen+="$1 "; fi
  done
}

# Prints how many tests passed, failed and were skipped. A step without tests of its own is one test.
# A skipped test prints SKIPPED, and its harness counts it as passed.
count() { # exit status, log
  awk -v status="$1" '
    /^test result: / {
      has_tests = 1
      for (at = 2; at <= NF; at++) {
        if ($at ~ /^passed/) passed += $(at - 1)
        if ($at ~ /^failed/) failed += $(at - 1)
      }
    }
    /SKIPPED \([a-z0-9-]+\): / { skipped++ }
    END {
      if (!has_tests) passed = status == 0
      if (!failed && (status != 0 || !passed)) failed = 1
      print (passed > skipped ? passed - skipped : 0), failed + 0, skipped + 0
    }' "$2"
}

# Runs a step if it is chosen, and fails if that fails.
step() { # name, command...
  local name=$1 log="$logs/$1.log" begin=$SECONDS status=0 cpu=0 passed failed skipped
  is_chosen "$name" || return 0
  if is_skipped "$name"; then
    echo "SKIPPED ($name): the whole step" >"$log"
  else
    # In a subshell, since `time` would also count other steps that end meanwhile.
    (
      TIMEFORMAT='%0U + %0S'
      time "${@:2}" >"$log" 2>&1 </dev/null 9>&-
    ) 2>"$logs/$name.cpu" || status=$?
    cpu=$(($(tail -n 1 "$logs/$name.cpu")))
  fi
  read -r passed failed skipped < <(count "$status" "$log")
  echo "$name ${passed:=0} ${failed:=1} ${skipped:=0}" >>"$totals"
  printf '%-12s %4d s  %4d CPU s  %5d passed  %3d failed  %3d skipped\n' \
    "$name" "$((SECONDS - begin))" "$cpu" "$passed" "$failed" "$skipped"
  grep -aoE 'SKIPPED \([a-z0-9-]+\): .*|^note: (reused|[0-9]+ cases) .*' "$log"
  [ "$failed" -gt 0 ] || return 0
  echo "--- of $log"
  grep -aE -A 3 '^test .* FAILED|panicked at|^error' "$log" | head -n 60
  grep -aE -A 12 '^ *not ok' "$log" | head -n 60 # what Node.js says
  echo "--- its end"
  tail -n 20 "$log"
  echo "---"
  return 1
}

# Runs a step, and adds its result to the verdict. With skipped tests, only a failure counts.
recorded_step() { # name, command...
  local name=$1 failures=()
  is_chosen "$name" || return 0
  if ! step "$@"; then
    mapfile -t failures < <(sed -n 's/^open failure: //p' "$logs/$name.log")
    [ ${#failures[@]} -gt 0 ] || failures=(failed)
  elif grep -aq 'SKIPPED (' "$logs/$name.log"; then
    return 0
  fi
  .ci/verdict record "${0##*/} $name" "$(($(tail -n 1 "$logs/$name.cpu")))" "${failures[@]}" || echo "verdict 0 1 0" >>"$totals"
  [ ${#failures[@]} = 0 ]
}

# Lists each test program, and each test that took more than 5 s, the slowest first.
list_times() {
  cat "$logs"/*.log | grep -aE '^(program|test) .* <[0-9.]+s>$' | sed -E 's/(.*) <(.*)s>$/\2 s  \1/' |
    awk '$3 == "program" || $1 > 5' | sort -rn
}

# A search writes its findings into the shared checkout, which the next check resets.
save_changes() {
  local patch
  git add --intent-to-add --all && ! git diff --quiet || return 0
  patch=$(mktemp -p "$TENURE_CACHE" changes-XXXX.patch) && git diff --binary >"$patch" &&
    git diff --stat | cat && echo "to get these changes, run: git apply $patch"
}

# Prints the last line, and exits. A chosen step without a result has failed.
finish() { # the minutes that two cores may take with a warm cache
  local name
  wait
  for name in $chosen; do
    grep -q "^$name " "$totals" && continue
    echo "$name did not run"
    echo "$name 0 1 0" >>"$totals"
  done
  list_times >"$logs/times"
  grep -m 20 ' s  test ' "$logs/times" | sed -E '1i the slowest tests:' | sed 's/  test /  /; s/ \.\.\. .*//'
  [ "$PWD" != "${checkout:-}" ] || save_changes
  echo "$((SECONDS / 60)) min $((SECONDS % 60)) s; the logs and the \`times\` of tests are in $logs"
  [ "$SECONDS" -le $((60 * $1)) ] || echo "warning: the budget is $1 min with a warm cache"
  awk '{ passed += $2; failed += $3; skipped += $4 }
    END { print passed + 0 " passed, " failed + 0 " failed, " skipped + 0 " skipped"; exit failed > 0 }' "$totals"
  exit
}

# The README's command, with optimization. Whatever tests the arguments select, the crates are built alike.
cargo_test() { test_workspace --profile ci "$@"; }

# The test programs that the README's command leaves out.
long_tests() { # further arguments...
  local targets
  mapfile -t targets < <(cargo metadata --no-deps --format-version 1 | python3 -c 'import json, sys
for package in json.load(sys.stdin)["packages"]:
    for target in package["targets"]:
        if target["kind"] == ["test"] and not target["test"]:
            print("--test=" + target["name"])')
  [ ${#targets[@]} -gt 0 ] && cargo_test "${targets[@]}" --no-fail-fast "$@"
}

full_size_tests() {
  TENURE_FULL_SIZE=1 TENURE_TEST_PART=core cargo_test --lib &&
    TENURE_FULL_SIZE=1 TENURE_TEST_PACKAGES=tenure-http cargo_test --lib -- large_state:: pools::each_strategy
}

# `--all-targets` leaves out the long test programs.
clippy() { # further arguments...
  local targets
  for targets in --all-targets --test='*'; do
    when_idle cargo clippy --workspace "$targets" --locked "$@" -- -D warnings || return
  done
}

# `timeout` is for a test that hangs.
test_workspace() {
  timeout --foreground 3600 cargo test --workspace --locked \
    --config "target.'cfg(unix)'.runner = ['$PWD/.ci/test-runner']" "$@"
}

# That builds the program and the simulator, too.
build() { cargo_test -q --no-run && long_tests -q --no-run; }

# Runs a command while the processor has nothing else to do, so that it delays no test.
when_idle() { nice -n 19 "$@"; }

# Ends a command and its descendants after a time, with the status 124. They are in a process group of their own, so
# this passes on Ctrl-C.
run_for() ( # seconds, command...
  timeout --kill-after=10 "$@" &
  trap 'kill $!; wait; exit 130' INT TERM
  wait $!
)

# Runs a command with the built program in TENURE. The time is for a registry or a test that hangs.
with_program() { TENURE="$built/tenure" run_for 1200 "$@"; }

# The clients for Go, Java, Python, TypeScript and Rust, while leaders are killed and connections cut.
conformance() { # driver...
  TENURE_RUST_DRIVER="$built/examples/conformance-driver" with_program tests/conformance/run "$@"
}

# It has a build of its own, since a flag replaces tokio.
cargo_madsim() { CARGO_TARGET_DIR="$CARGO_TARGET_DIR/madsim" CARGO_INCREMENTAL=0 cargo madsim "$@"; }

# Runs one line of .ci/seeds.
run_seed() { # kind, seed or arguments
  case $1 in
  simulator) when_idle "$built/sim" "${@:2}" ;;
  properties) TENURE_FULL_SIZE=1 PROPTEST_RNG_SEED=$2 cargo_test --lib --no-fail-fast -- --quiet ;;
  client) TENURE_SEED=$2 TENURE_SEEDS=$3 cargo_test --test client_room ;;
  cluster) TENURE_SEED=$2 cargo_test --test cluster -- drain:: http_faults:: kill:: membership:: operator_mistakes:: roles:: ;;
  *)
    echo "error: .ci/seeds has no kind $1"
    return 1
    ;;
  esac
}
