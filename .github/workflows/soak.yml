name: Soak
on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:

permissions:
  contents: read

concurrency: soak

jobs:
  soak:
    uses: ./.github/workflows/debian.yml
    with:
      # Exit code 3 means that no job has failed, but some had no time or could not run.
      command: ./scripts/soak --hours 4.5 || (($? == 3))
      artifacts: build/soak
