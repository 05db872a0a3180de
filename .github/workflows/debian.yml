# Runs one command of this repository on Debian 12. The other workflows call it.
name: Debian 12
on:
  workflow_call:
    inputs:
      command:
        required: true
        type: string
      artifacts:
        description: The files to keep, also after a failure.
        required: true
        type: string

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: debian:12
      # Tests create network namespaces and mounts, and keep their data in /dev/shm.
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    defaults:
      run:
        shell: bash
    steps:
      # The image has no Git, so this step only downloads the files.
      - uses: actions/checkout@v4
      - run: ./scripts/install-deps
      # scripts/tidy and the builds of earlier releases need the whole history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      # The workspace belongs to the runner's user, and the commands run as root.
      - run: git config --system --add safe.directory '*'
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/clients/go/go.mod
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Each workflow has its own compiler cache.
      - uses: actions/cache@v4
        with:
          path: ~/.cache/ccache
          key: ccache-${{ github.workflow }}-${{ github.run_id }}
          restore-keys: ccache-${{ github.workflow }}-
      # Soak builds the earlier releases, and the later runs of CI then test upgrades from them.
      - uses: actions/cache/restore@v4
        with:
          path: ~/.cache/rutile-*
          key: soak-${{ github.run_id }}
          restore-keys: soak-
      - run: ${{ inputs.command }}
      - if: ${{ !cancelled() && github.workflow == 'Soak' }}
        uses: actions/cache/save@v4
        with:
          path: ~/.cache/rutile-*
          key: soak-${{ github.run_id }}
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: ${{ github.workflow }}
          path: ${{ inputs.artifacts }}
