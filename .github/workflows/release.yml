# Builds and tests the files of a release. A maintainer publishes them from the run's artifact.
name: Release
on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

jobs:
  package:
    uses: ./.github/workflows/debian.yml
    with:
      command: |
        ./scripts/package
        tests/package/run_program --built
      artifacts: build/packages
