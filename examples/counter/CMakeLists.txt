# A standalone example. It needs only Rutile's installed package.
#
#   cmake --install build/release --component raft --prefix /tmp/rutile
#   cmake -S examples/counter -B /tmp/counter -DCMAKE_PREFIX_PATH=/tmp/rutile
#   cmake --build /tmp/counter && /tmp/counter/counter
cmake_minimum_required(VERSION 3.25)
project(counter LANGUAGES CXX)

find_package(rutile REQUIRED COMPONENTS raft)

add_executable(counter counter.cc node.cc)
target_compile_options(counter PRIVATE -Wall -Wextra)
target_link_libraries(counter PRIVATE rutile::raft)
