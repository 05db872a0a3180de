# Standalone examples. They need only Rutile's installed package and a running cluster.
#
#   cmake --install build/release --component client --prefix /tmp/rutile
#   cmake -S examples/client -B /tmp/client -DCMAKE_PREFIX_PATH=/tmp/rutile
#   cmake --build /tmp/client
#   /tmp/client/bank $RUTILE_ENDPOINTS      # `rutile playground` prints these
cmake_minimum_required(VERSION 3.25)
project(client LANGUAGES CXX)

find_package(rutile REQUIRED COMPONENTS client)

foreach(program bank mirror visits)
  add_executable(${program} ${program}.cc)
  target_compile_options(${program} PRIVATE -Wall -Wextra)
  target_link_libraries(${program} PRIVATE rutile::client)
endforeach()
