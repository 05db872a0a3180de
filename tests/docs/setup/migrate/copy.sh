# Two clusters, of which the first has data.
. "$REPOSITORY/tests/docs/setup/shop.sh"
start_single old 10.0.0.1
start_single new 10.1.0.1
write_shop_data --endpoint 10.0.0.1:20160
