find_package(OpenSSL 3 REQUIRED)

rutile_library(crypto
  SOURCES
    aes_gcm.cc
    digest.cc
    encrypted_files.cc
    file_cipher.cc
    keyring.cc
    stray_headers.cc
  DEPS base codec codec_crc env
  LIBS OpenSSL::Crypto)

rutile_test(crypto
  SOURCES encryption_test.cc
  DEPS base crypto env)
