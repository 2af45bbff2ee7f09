# shellcheck shell=bash
# How the source of a release is built. Source this in the root of the repository.
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
# All releases share this folder of intermediate files, since they have most libraries in common.
released_build="$target/released-build"

# The programs go to `target/ci` in the folder with the source. Only the libraries are optimized.
build_in() ( # folder with the source, targets...
  cd "$1" || exit
  # Cargo takes two trees of one version for the same.
  rm -rf "$released_build"/ci/build/tenure-*
  sed -i '/^\[profile\.ci[].]/,/^$/d' Cargo.toml
  {
    printf '%s\n' '[profile.ci]' 'inherits = "dev"' 'debug = false' 'opt-level = 1'
    sed -n 's/^name = "\(tenure-.*\)"/package.\1.opt-level = 0/p' Cargo.lock
  } >>Cargo.toml
  CARGO_TARGET_DIR=target CARGO_BUILD_BUILD_DIR=$released_build CARGO_INCREMENTAL=0 \
    cargo build --locked --profile ci --workspace "${@:2}"
)
