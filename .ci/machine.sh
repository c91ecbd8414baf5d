# Prepares the machine for .ci/run and .ci/soak, and checks that they leave the clone unchanged.

# Wrangler and miniflare send no usage data, and fetch nothing from Cloudflare.
export WRANGLER_SEND_METRICS=false CLOUDFLARE_CF_FETCH_ENABLED=false
# Without these environment variables, tests that need one of the programs are left out if it is not installed.
export TEST_BROWSER=chromium TEST_FIREFOX=firefox-esr TEST_PROMETHEUS=prometheus

changes_at_start=$(git status --porcelain)

# install_dependencies PROGRAM…: ends the script after a failure, since every later stage would fail too.
install_dependencies() {
  stage "Install" npm ci
  [[ $# = 0 ]] || stage "Install programs" install_programs "$@"
  if has_failed; then finish; fi
}

install_programs() {
  local program missing=()
  for program; do command -v "$program" > /dev/null || missing+=("$program"); done
  [[ ${#missing[@]} = 0 ]] && return
  apt-get -q update && apt-get -qy install --no-install-recommends "${missing[@]}" > /dev/null
}

tree_is_unchanged() {
  diff <(echo "$changes_at_start") <(echo "$(git status --porcelain)")
}
