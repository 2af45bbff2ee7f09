# shellcheck shell=bash
# Continues the script that sources this in the cache's own checkout, which gets the caller's files, committed or not.
# Cargo compares the times of files, and tests have their path built in. Git rewrites only the files that differ, so
# every clone reuses the last build, and the caller can edit meanwhile.
cache=$(realpath -m "${TENURE_CACHE:-${HOME:-/tmp}/.cache/tenure}")
export TENURE_CACHE=$cache CARGO_TARGET_DIR="$cache/target"
checkout="$cache/checkout"
cd -P "$(dirname "${BASH_SOURCE[0]}")/.." || exit
[ "$PWD" != "$checkout" ] || return 0

# Prints a commit with the files of the working tree. It changes neither a branch nor the index.
snapshot() (
  export GIT_INDEX_FILE="$cache/index"
  rm -f "$GIT_INDEX_FILE"{,.lock} && git read-tree HEAD && git add --all && tree=$(git write-tree) || exit
  [ "$tree" != "$(git rev-parse 'HEAD^{tree}')" ] || exec git rev-parse HEAD
  git -c user.name=ci -c user.email=ci@localhost commit-tree -p HEAD -m "Uncommitted changes" "$tree"
)

update_checkout() { # commit
  git init -q "$checkout" &&
    git -C "$checkout" -c protocol.version=2 fetch -q --no-auto-gc --update-shallow "$PWD" "$1" &&
    git -C "$checkout" checkout -q --force --detach "$1" &&
    git -C "$checkout" clean -qxffd --exclude=/fuzz/artifacts &&
    git -C "$checkout" diff --quiet "$1"
}

# In a hook, these variables would lead the commands above to the caller's repository.
unset GIT_DIR GIT_INDEX_FILE GIT_WORK_TREE
mkdir -p "$cache" && exec 9>"$cache/lock" || exit
flock --nonblock 9 || { echo "waiting for another check that uses $cache" && flock 9; } || exit
if ! commit=$(snapshot) || ! update_checkout "$commit"; then
  echo "error: cannot copy this clone to $checkout. Remove that folder if it is damaged" >&2
  exit 1
fi
# This holds the lock until the script ends. A process that a test leaves behind must not inherit it.
tail --pid=$$ --sleep-interval=0.2 -f /dev/null >/dev/null 2>&1 &
exec bash "$checkout/.ci/${0##*/}" "$@" 9>&-
