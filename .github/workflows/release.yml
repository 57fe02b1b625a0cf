name: Release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  archive:
    strategy:
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-latest]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v5
      - run: rustup update stable --no-self-update
      # A binary needs the glibc that it was linked with, so it is linked with Ubuntu 22.04's.
      - if: runner.os == 'Linux'
        run: >-
          docker run --rm --user "$(id -u):$(id -g)" --env HOME --env "PATH=$HOME/.cargo/bin:/usr/bin:/bin"
          --volume "$HOME/.cargo:$HOME/.cargo" --volume "$HOME/.rustup:$HOME/.rustup" --volume "$PWD:$PWD" --workdir "$PWD"
          buildpack-deps:jammy .ci/release dist
      - if: runner.os != 'Linux'
        run: .ci/release dist
      - name: Unpack the archive
        run: mkdir unpacked && tar -xzf dist/*.tar.gz -C unpacked --strip-components 1
      - uses: ./
        with:
          binary: unpacked/highwater
      - uses: ./
        with:
          command: conformance
          target: reference
          binary: unpacked/highwater
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.os }}
          path: dist
          if-no-files-found: error
  draft:
    if: github.ref_type == 'tag'
    needs: archive
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          path: dist
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" --draft --generate-notes dist/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
