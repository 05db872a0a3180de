# The same cluster and the same mistake as on the page about recovering keys.
. "$REPOSITORY/tests/docs/setup/operate/recover-keys.sh"
