# Two clusters, and an application that writes to the first. Both are Rutile, because TiKV is not packaged for Debian.
. "$REPOSITORY/tests/docs/setup/migrate/copy.sh"
start_shop_service 10.0.0.1:20160
