# The models of the protocol.  With the rules of release 0.7, or with one rule missing, Spin must find the fault.
function(assent_check_model name model)
    add_test(NAME model_${name} COMMAND ${PYTHON3} check.py ${model} ${ARGN} WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
    set_tests_properties(model_${name} PROPERTIES TIMEOUT 300)
endfunction()

assent_check_model(commit_of_one_service commits.pml FIRST_COPIES=2 SECOND_COPIES=0 STEPS=3)
assent_check_model(commit_of_a_repeated_gateway commits.pml FIRST_COPIES=2 SECOND_COPIES=1 STEPS=2)
assent_check_model(commit_behind_a_gateway commits.pml FIRST_COPIES=1 SECOND_COPIES=2 STEPS=2)
set(old_rules CLAIMS_REQUESTS=0 CARRIES_CLAIMS=0 SECOND_COPIES=0)
assent_check_model(finds_a_step_behind_a_refusal commits.pml step_behind_refusal FAULT=1 ${old_rules})
assent_check_model(finds_a_commit_with_a_failed_step commits.pml commit_with_failed_step FAULT=2 ${old_rules})
assent_check_model(finds_a_step_behind_a_gateway commits.pml step_behind_refusal FAULT=1 CARRIES_CLAIMS=0 SECOND_COPIES=1 STEPS=1)

assent_check_model(process process.pml FAULTS=3)
assent_check_model(finds_an_error_that_undoes process.pml has_decision ERRORS_UNDO=1)
assent_check_model(finds_a_key_for_each_attempt process.pml has_had_work KEY_PER_ATTEMPT=1)
assent_check_model(finds_work_of_an_ended_attempt process.pml committer WORK_UNFENCED=1)
assent_check_model(finds_the_commit_of_an_earlier_attempt process.pml committer REPORTS_UNFENCED=1)
