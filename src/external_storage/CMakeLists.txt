find_package(CURL REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(pugixml REQUIRED)

rutile_library(external_storage
  SOURCES
    azure/credentials.cc
    azure/protocol.cc
    cloud/bucket.cc
    cloud/client.cc
    cloud/credentials.cc
    cloud/http.cc
    cloud/oauth.cc
    cloud/system.cc
    cloud/xml.cc
    gcs/credentials.cc
    gcs/external_account.cc
    gcs/protocol.cc
    local/confined_directory.cc
    local/local_storage.cc
    open_bucket.cc
    paths.cc
    s3/config.cc
    s3/credential_chain.cc
    s3/errors.cc
    s3/profiles.cc
    s3/protocol.cc
    s3/providers.cc
    s3/signing.cc
  DEPS base env crypto
  LIBS CURL::libcurl nlohmann_json::nlohmann_json OpenSSL::Crypto pugixml::pugixml)

rutile_test(external_storage
  SOURCES
    open_bucket_test.cc
    s3/config_test.cc
    s3/credentials_test.cc
    s3/signing_test.cc
    s3/storage_test.cc
  DEPS external_storage base crypto env)
