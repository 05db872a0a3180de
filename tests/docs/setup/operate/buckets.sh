# A node with data, and the mock of S3, which the profile `backups` points to.
. "$REPOSITORY/tests/docs/setup/shop.sh"
for variable in $(env | grep -oiE '^(AWS_[A-Z0-9_]*|https?_proxy)'); do unset "$variable"; done
export AWS_CONFIG_FILE="$PWD/aws-config" AWS_SHARED_CREDENTIALS_FILE=/dev/null
PYTHONPATH=$REPOSITORY/tests/cluster python3 -B - >> s3.log 2>&1 <<'END' &
import pathlib, signal, unittest
import s3_mock
owner = unittest.TestCase()
owner.scratch = '.'
server = s3_mock.MockAws(owner)
pathlib.Path('aws-config').write_text(f'''[profile backups]
endpoint_url = {server.url}
aws_access_key_id = static
aws_secret_access_key = {s3_mock.SECRET}
''')
signal.pause()
END
until [ -s aws-config ]; do sleep 0.5; done
(export AWS_PROFILE=backups && start_single n1 127.0.0.1 --external-storage s3://bucket/shop)
write_shop_data
start_raw_history
