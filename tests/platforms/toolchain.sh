# shellcheck shell=bash
# The compilers for other systems, which `.ci/tools macos musl windows` installs. Source this in the root of the repository.
target_root=$(realpath -m "${CARGO_TARGET_DIR:-target}")
tools="$target_root/tools"
room="$target_root/platforms"
mkdir -p "$room"

macos_cargo() { # subcommand, arguments...
  local compiler="$PWD/tests/platforms/macos-cc"
  PATH="$PATH:$tools/zig/bin" ZIG_GLOBAL_CACHE_DIR="$room/zig" ZIG_LOCAL_CACHE_DIR="$room/zig" \
    CC_aarch64_apple_darwin="$compiler" AR_aarch64_apple_darwin="zig ar" CARGO_TARGET_AARCH64_APPLE_DARWIN_LINKER="$compiler" \
    cargo "$1" --locked --target aarch64-apple-darwin --target-dir "$room/macos" "${@:2}"
}

windows_cargo() { # subcommand, arguments...
  cargo "$1" --locked --target x86_64-pc-windows-gnu --target-dir "$room/windows" "${@:2}"
}

musl_cargo() { # subcommand, arguments...
  cargo "$1" --locked --target x86_64-unknown-linux-musl --target-dir "$room/musl" "${@:2}"
}
