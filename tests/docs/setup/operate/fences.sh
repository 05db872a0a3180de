# A node whose orders are fenced by a migration that was killed.
. "$REPOSITORY/tests/docs/setup/shop.sh"
start_single n1 127.0.0.1
start_single old 10.0.0.1
write_shop_data --endpoint 10.0.0.1:20160
rutile migrate start --from 10.0.0.1:20160 --to 127.0.0.1:20160 --keys txn --prefix orders/ >> migration.log 2>&1 &
until echo 'get orders/3' | rutile txn | grep -x open; do sleep 1; done
kill -9 $!
wait $! || true
