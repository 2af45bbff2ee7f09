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
  rm -f "$cache/index.lock" && cp -p "$(git rev-parse --git-path index)" "$cache/index" || exit
  export GIT_INDEX_FILE="$cache/index"
  git add --all && tree=$(git write-tree) || exit
  [ "$tree" != "$(git rev-parse 'HEAD^{tree}')" ] || exec git rev-parse HEAD
  git -c user.name=ci -c user.email=ci@localhost commit-tree -p HEAD -m "Uncommitted changes" "$tree"
)

# The checkout borrows the caller's history, and keeps only its own index from one check to the next.
update_checkout() ( # commit
  caller=$(git rev-parse --path-format=absolute --git-common-dir) && git init -q "$checkout" && cd "$checkout" || exit
  echo "$caller/objects" >.git/objects/info/alternates && echo "$1" >.git/HEAD || exit
  rm -f .git/shallow && { [ ! -f "$caller/shallow" ] || cp "$caller/shallow" .git; } || exit
  git read-tree --reset -u "$1" && git clean -qxffd --exclude=/fuzz/artifacts && git diff --quiet "$1"
)

# In a hook, these variables would lead the commands above to the caller's repository.
unset GIT_DIR GIT_INDEX_FILE GIT_WORK_TREE
# The script and its background jobs inherit the lock. `step` keeps it from processes that a test may leave behind.
mkdir -p "$cache" && exec 9>"$cache/lock" || exit
flock --nonblock 9 || { echo "waiting for another check that uses $cache" && flock 9; } || exit
if [[ $cache/ == "$PWD"/* ]] && ! git check-ignore -q "$cache"; then
  echo "error: the cache $cache would be copied into itself. Set TENURE_CACHE to a folder that git ignores" >&2
  exit 2
elif ! commit=$(snapshot) || ! update_checkout "$commit"; then
  echo "error: cannot copy this clone to $checkout. Remove that folder if it is damaged" >&2
  exit 1
fi
TENURE_CLONE=$PWD exec bash "$checkout/.ci/${0##*/}" "$@"
