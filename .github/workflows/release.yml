# Publishes the packages and the image for a tag such as v0.8.0. CONTRIBUTING.md has the steps before it, and its settings.
# actionlint accepts this file, but it has not run on GitHub yet.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # The program links to the glibc of this system, so this is the oldest one that can run the packages.
      image: rust:1.100-bookworm
      # buildah needs to mount.
      options: --init --privileged
    defaults:
      run:
        shell: bash
    env:
      STORAGE_DRIVER: vfs
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/setup --packages

      - name: Take the release notes from the changelog
        run: |
          version=${GITHUB_REF_NAME#v}
          mkdir -p target
          awk -v version="${version%.0}" '/^## / { inside = $2 == version && !/unreleased/; next } inside' \
              CHANGELOG.md >target/notes.md
          grep -q . target/notes.md || { echo "CHANGELOG.md has no finished section for $version"; exit 1; }

      - name: Build the program, and compare its version with the tag
        run: |
          program=$(deploy/build-program)
          version=$("$program" --version | awk '{ print $2 }')
          [ "v$version" = "$GITHUB_REF_NAME" ] || { echo "the program has the version $version"; exit 1; }
          printf 'PROGRAM=%s\nVERSION=%s\n' "$program" "$version" >>"$GITHUB_ENV"

      - name: Check and build the packages
        run: |
          .ci/package "$PROGRAM"
          deploy/package --binary "$PROGRAM"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            target/packages/
            target/notes.md
          if-no-files-found: error

      - name: Build and push the image
        if: vars.IMAGE_REPOSITORY != ''
        env:
          IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          image=$IMAGE_REPOSITORY:$VERSION
          env -u REGISTRY_PASSWORD deploy/container/build --binary "$PROGRAM" --tag "$image"
          buildah login --username "$REGISTRY_USER" --password-stdin "${IMAGE_REPOSITORY%%/*}" <<<"$REGISTRY_PASSWORD"
          buildah push "$image"

  # Only this job may write to the repository, and it runs none of the project's code.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" packages/* --verify-tag --title "Bailiwick ${GITHUB_REF_NAME#v}" --notes-file notes.md
