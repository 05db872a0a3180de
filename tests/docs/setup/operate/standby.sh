# A secured primary with data, and an empty cluster that the command on the page has prepared.
. "$REPOSITORY/tests/docs/setup/shop.sh"
start_shop_cluster
eval "$(grep '^ *rutile init ' "$REPOSITORY/docs/operate/standby.md")"
start_secured standby
unset RUTILE_CREDENTIALS
