# Tests against running processes. They wait most of the time, so they run in parallel.
add_custom_target(integration_programs DEPENDS tuttid tuttictl api_testd stall crash)

# tt_integration_test(NAME SECONDS [options]) registers NAME_test.py. SECONDS is its typical duration:
# the longest tests start first. The timeout only detects hangs.
#   API_SERVER  passes api_testd, an API server without Raft, as --server
#   ISOLATED    uses fixed ports, bridges or named network namespaces (tests/support/isolate.sh)
#   FULL        runs only by name and in ./dev test --full
#   NEEDS       programs to install first (install_peer in tools/test.sh)
function(tt_integration_test name seconds)
  cmake_parse_arguments(T "API_SERVER;ISOLATED;FULL" "" "NEEDS" ${ARGN})
  set(command ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  list(TRANSFORM T_NEEDS PREPEND needs: OUTPUT_VARIABLE labels)
  if(T_API_SERVER)
    list(APPEND command --server $<TARGET_FILE:api_testd>)
  endif()
  if(T_ISOLATED)
    list(PREPEND command ${CMAKE_SOURCE_DIR}/tests/support/isolate.sh)
  endif()
  if(T_FULL)
    list(APPEND labels full)
  endif()
  add_test(NAME integration/${name} COMMAND ${command})
  set_tests_properties(integration/${name} PROPERTIES LABELS "integration;${labels}" COST ${seconds}
    TIMEOUT 1500 SKIP_RETURN_CODE 77 ENVIRONMENT TUTTI_BUILD=${CMAKE_BINARY_DIR})
endfunction()

# The API and the command line
tt_integration_test(access 20 API_SERVER)
tt_integration_test(api 30 API_SERVER)
tt_integration_test(api_refusals 5 API_SERVER)
tt_integration_test(ctl 20)
tt_integration_test(ctl_api 30 API_SERVER)
tt_integration_test(ctl_safety 5)
tt_integration_test(custom_kinds 10 ISOLATED)
tt_integration_test(kubeconfig 15)
tt_integration_test(kubectl 30 API_SERVER)
tt_integration_test(roles 5)
tt_integration_test(token 10 API_SERVER)
tt_integration_test(webhooks 30)
tt_integration_test(why 10)

# Replication, security and upgrades
tt_integration_test(abuse 40)
tt_integration_test(backups 30 NEEDS moto)
tt_integration_test(clocks 30)
tt_integration_test(failover 5)
tt_integration_test(capacity 12)
tt_integration_test(faults 100)
tt_integration_test(identity 20)
tt_integration_test(lincheck 1)
tt_integration_test(membership 60)
tt_integration_test(nemesis 40)
tt_integration_test(peers 20)
tt_integration_test(quarantine 15)
tt_integration_test(controller_metrics 35)
tt_integration_test(releases 10)
tt_integration_test(restore 15)
tt_integration_test(rotation 20)
tt_integration_test(security 30)

# Containers
tt_integration_test(containers 100)
tt_integration_test(dev_cluster 10 ISOLATED)
tt_integration_test(local_cluster 15)
tt_integration_test(network 60)
tt_integration_test(sessions 40)
tt_integration_test(shop 60)
tt_integration_test(tenant_pods 15)
tt_integration_test(tutorials 25 NEEDS example)
tt_integration_test(volumes 40)

# Infrastructure
tt_integration_test(aws 60 NEEDS moto)
tt_integration_test(aws_services 60 NEEDS moto)
tt_integration_test(balancer 15 NEEDS haproxy)
tt_integration_test(clouds 30 ISOLATED NEEDS moto sshd terraform)
tt_integration_test(dns 25 ISOLATED NEEDS bind)
tt_integration_test(effects 40 NEEDS bind)
tt_integration_test(infrastructure_examples 60 ISOLATED NEEDS bind haproxy redis sshd)
tt_integration_test(libvirt 60 NEEDS libvirt)
tt_integration_test(openstack 30 FULL NEEDS terraform openstack) # its provider builds for minutes
tt_integration_test(pool 70 ISOLATED NEEDS bind haproxy sshd)
tt_integration_test(sandbox 10)
tt_integration_test(servers 60 ISOLATED NEEDS sshd)
tt_integration_test(servers_example 20 ISOLATED NEEDS sshd)
tt_integration_test(deputy 30)
tt_integration_test(cpu_share 30 FULL)
tt_integration_test(stack 20)
tt_integration_test(stack_reuse 10)
tt_integration_test(terraform 70 ISOLATED NEEDS terraform)
tt_integration_test(terraform_plans 30 NEEDS terraform)
tt_integration_test(terraform_state 30 ISOLATED NEEDS terraform)

# Workflows
tt_integration_test(finished 30)
tt_integration_test(order_example 20 ISOLATED)
tt_integration_test(orders 30)
tt_integration_test(states 40)
tt_integration_test(states_cases 30)
tt_integration_test(states_tasks 30)
tt_integration_test(versions 10)

# Sites
tt_integration_test(cuts 130)
tt_integration_test(sites 60)
tt_integration_test(sites_example 60)

# Development tools
tt_integration_test(dev 5)
tt_integration_test(portability 1)
tt_integration_test(reference 5)
