# shellcheck shell=bash
# How the source of a release is built. Source this in the root of the repository.
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")

# Cargo takes two trees of one version for the same, so the release has its own target directory. That starts with a
# copy of the libraries that `.ci/run` has built, so they need the same profile. Tenure's crates are not optimized.
build_in() ( # folder with the source, targets...
  local tree=$1
  mkdir -p "$tree/target/ci" || exit
  if [ -d "$target/ci/deps" ]; then
    cd "$target/ci" && find .fingerprint build deps -mindepth 1 -maxdepth 1 ! -name '*tenure*' ! -name '*.o' \
      \( -type d -o -name '*.*' \) -exec cp -a --parents -t "$tree/target/ci" {} + || exit
  fi
  cd "$tree" || exit
  sed -i '/^\[profile\.ci[].]/,/^$/d' Cargo.toml
  {
    printf '%s\n' '[profile.ci]' 'inherits = "dev"' 'debug = false' 'opt-level = 1'
    sed -n 's/^name = "\(tenure-.*\)"/package.\1.opt-level = 0/p' Cargo.lock
  } >>Cargo.toml
  # With the whole workspace and a test, the libraries get the features that they have in that copy.
  CARGO_TARGET_DIR=target CARGO_INCREMENTAL=0 cargo build --locked --profile ci --workspace --test tidy "${@:2}"
)
