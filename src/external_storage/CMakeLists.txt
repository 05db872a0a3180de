find_package(CURL REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(pugixml REQUIRED)

rutile_library(external_storage
  SOURCES
    local/confined_directory.cc
    local/local_storage.cc
    paths.cc
    s3/client.cc
    s3/config.cc
    s3/credential_chain.cc
    s3/credentials.cc
    s3/errors.cc
    s3/http.cc
    s3/profiles.cc
    s3/providers.cc
    s3/signing.cc
    s3/storage.cc
    s3/system.cc
    s3/xml.cc
  DEPS base env crypto
  LIBS CURL::libcurl nlohmann_json::nlohmann_json OpenSSL::Crypto pugixml::pugixml)

rutile_test(external_storage
  SOURCES
    s3/config_test.cc
    s3/credentials_test.cc
    s3/signing_test.cc
    s3/storage_test.cc
  DEPS external_storage base crypto env)
