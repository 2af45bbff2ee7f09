# shellcheck shell=bash
# The compilers for other systems, which `.ci/tools macos musl windows` installs. Source this in the root of the repository.
target_root=$(realpath -m "${CARGO_TARGET_DIR:-target}")
tools="$target_root/tools"
room="$target_root/platforms"
mkdir -p "$room"

# A standard library fits only the compiler that it came with, and conda-forge's is older than the one that Tenure requires.
cross_cargo() { # subcommand, arguments...
  PATH="$tools/cross-rust/bin:$PATH" RUSTC_WRAPPER="$PWD/tests/platforms/older-rustc" TENURE_PLATFORMS=$room \
    cargo "$1" --ignore-rust-version "${@:2}"
}

macos_cargo() { # subcommand, arguments...
  local compiler="$PWD/tests/platforms/macos-cc"
  PATH="$PATH:$tools/zig/bin" ZIG_GLOBAL_CACHE_DIR="$room/zig" ZIG_LOCAL_CACHE_DIR="$room/zig" \
    CC_aarch64_apple_darwin="$compiler" AR_aarch64_apple_darwin="zig ar" CARGO_TARGET_AARCH64_APPLE_DARWIN_LINKER="$compiler" \
    cross_cargo "$1" --locked --target aarch64-apple-darwin --target-dir "$room/macos" "${@:2}"
}

# conda-forge has the standard library for MinGW only as source.
windows_cargo() { # subcommand, arguments...
  RUSTC_BOOTSTRAP=1 cross_cargo "$1" --locked -Zbuild-std --target x86_64-pc-windows-gnu --target-dir "$room/windows" "${@:2}"
}

# Likewise for musl. Debian's files replace those that rustup's target would bring.
musl_cargo() { # subcommand, arguments...
  local objects="$room/musl-objects"
  mkdir -p "$objects"
  ln -sf /usr/lib/x86_64-linux-musl/{*.o,libc.a} "$(dirname "$(gcc -print-libgcc-file-name)")"/crt{begin,end}S.o "$objects"
  # Only glibc has this function, with which the unwinder reports its own failures.
  objcopy --redefine-sym __fprintf_chk=abort "$tools/unwinder/usr/lib/llvm-14/lib/libunwind.a" "$objects/unwinder.a"
  # libgcc has the built-in functions of C that Cargo does not build.
  echo 'INPUT(unwinder.a -lgcc)' >"$objects/libunwind.a"
  CARGO_ENCODED_RUSTFLAGS="-Lnative=$objects" RUSTC_BOOTSTRAP=1 \
    cross_cargo "$1" --locked -Zbuild-std --target x86_64-unknown-linux-musl --target-dir "$room/musl" "${@:2}"
}
