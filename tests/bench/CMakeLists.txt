# Benchmark tools: load generator and servers that isolate one layer. Built always, run by ./dev bench.
function(tt_bench name)
  cmake_parse_arguments(B "" "ALLOCATOR" "SOURCES;DEPS;LINK" ${ARGN})
  add_executable(bench_${name} ${name}.c ${B_SOURCES})
  target_link_libraries(bench_${name} PRIVATE tt_flags ${B_LINK})
  tt_link(bench_${name} ${B_DEPS})
  tt_allocator(bench_${name} "${B_ALLOCATOR}")
  set_target_properties(bench_${name} PROPERTIES OUTPUT_NAME ${name}
    RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/bench)
endfunction()

tt_bench(audit_bench DEPS audit store base)
tt_bench(http_bench DEPS lib/http)
tt_bench(json_bench DEPS model lib/json base)
tt_bench(rbac_bench DEPS api/auth model store base)
tt_bench(stack_bench DEPS reconciler/infrastructure LINK PkgConfig::cmocka)
tt_bench(store_bench DEPS store base proto)
tt_bench(load SOURCES load_conn.c load_engine.c load_etcd.c load_events.c load_hist.c load_k8s.c
  DEPS base ALLOCATOR ${TT_MIMALLOC_LIBRARY} LINK PkgConfig::nghttp2 OpenSSL::SSL OpenSSL::Crypto)
tt_bench(agents SOURCES load_hist.c DEPS agent ALLOCATOR ${TT_MIMALLOC_LIBRARY} LINK PkgConfig::nghttp2)
