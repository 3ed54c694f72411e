# Makes the files of a release, and keeps them as the artifact `release-files`. For a tag of the form vVERSION, it also
# attaches them to the release. Start it by hand on a branch to rehearse, or on a tag to attach the files again.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  # The version that CI tests.
  RUST_VERSION: 1.100.1

jobs:
  # These include the checks that CI runs only when their own files have changed.
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: { image: "rust:1.100.1-bookworm", options: --privileged --init }
    env: { PIP_BREAK_SYSTEM_PACKAGES: "1" }
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/prepare
      - run: .ci/run --all

  macos:
    runs-on: macos-15
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUST_VERSION" --profile minimal && rustup default "$RUST_VERSION"
      # macOS has no OpenSSL, and the users of a wheel may lack Homebrew's. So these programs contain a copy, like the static ones.
      - run: |
          cargo build --locked --release --features vendored-openssl --bin squall-server --bin squall
          mkdir target/programs
          cp target/release/{squall,squall-server} target/programs
        # The wheel's tag promises this version. C code would otherwise be built for that of the runner.
        env: { MACOSX_DEPLOYMENT_TARGET: "11.0" }
      - run: .ci/language-packages target/programs
      - uses: actions/upload-artifact@v4
        with: { name: macos-programs, path: target/programs }

  files:
    needs: [checks, macos]
    # If the programs for macOS fail their test, the workflow fails, but the files for Linux are still released.
    if: ${{ !cancelled() && needs.checks.result == 'success' }}
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: The tag is the version
        if: github.ref_type == 'tag'
        run: grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Tools
        run: |
          rustup toolchain install "$RUST_VERSION" --profile minimal --target x86_64-unknown-linux-musl,aarch64-unknown-linux-musl
          rustup default "$RUST_VERSION"
          python3 -m venv ~/tools
          ~/tools/bin/pip install -r packaging/release-tools.txt
          echo ~/tools/bin >> "$GITHUB_PATH"
          cargo install --locked cargo-cyclonedx@0.5.10
          sudo apt-get update && sudo apt-get install -y buildah
      - name: Allow user namespaces, for the smoke test of a program in the simulator
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - if: needs.macos.result == 'success'
        uses: actions/download-artifact@v4
        with: { name: macos-programs, path: target/macos-programs }
      - run: packaging/release.sh
        env:
          MACOS_PROGRAMS: ${{ needs.macos.result == 'success' && 'target/macos-programs' || '' }}
      # Files that have failed their smoke test are kept too, to find the cause.
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with: { name: release-files, path: target/release-files, overwrite: true }

  # This is a job of its own, so that it can be repeated without the build.
  publish:
    needs: files
    if: ${{ !cancelled() && needs.files.result == 'success' && github.ref_type == 'tag' }}
    runs-on: ubuntu-24.04
    permissions: { contents: write }
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v4
        with: { name: release-files, path: release-files }
      # The release exists already if its tag was made with GitHub's form, or by an earlier run.
      - run: |
          if gh release view "$GITHUB_REF_NAME" > /dev/null 2>&1; then
            gh release upload "$GITHUB_REF_NAME" --clobber release-files/*
          else
            options=(--verify-tag --generate-notes)
            if [[ $GITHUB_REF_NAME == *-* ]]; then options+=(--prerelease); fi
            gh release create "$GITHUB_REF_NAME" "${options[@]}" release-files/*
          fi
