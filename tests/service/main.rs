//! One test suite for the three implementations of `LockService`. All must behave alike.

mod backends;
mod cases;
mod file_server;
mod use_cases;

use backends::{Cluster, Simulated};

/// Makes a test of each case for each implementation.
macro_rules! conformance {
    ($($room:ident::$case:ident,)*) => {
        mod in_memory {
            $(#[test]
            fn $case() {
                super::Simulated::run(|world| super::$room::$case(world));
            })*
        }

        mod native {
            $(#[test]
            fn $case() {
                super::Cluster::run_native(|world| super::$room::$case(world));
            })*
        }

        mod http {
            $(#[test]
            fn $case() {
                super::Cluster::run_http(|world| super::$room::$case(world));
            })*
        }
    };
}

conformance! {
    cases::a_free_lock_is_granted_and_seen,
    cases::the_second_client_is_refused_and_told_the_holder,
    cases::readers_share_and_a_writer_does_not,
    cases::waiters_are_served_in_order,
    cases::a_wait_that_times_out_names_the_last_holder,
    cases::a_client_that_gives_up_leaves_the_queue,
    cases::a_lock_is_given_back_once,
    cases::what_was_never_held_is_not_released,
    cases::a_wrong_token_changes_nothing,
    cases::a_renewal_counts_from_now,
    cases::what_is_not_renewed_expires,
    cases::fences_rise,
    cases::a_watch_sees_each_change,
    cases::a_third_party_verifies,
    cases::pairs_are_locked_like_paths,
    cases::what_is_out_of_bounds_is_no_request,
    file_server::a_file_opens_with_a_valid_lock_only,
    file_server::a_later_client_learns_the_holder_and_its_queue_position,
    file_server::a_late_writer_is_refused_by_its_older_fence,
    use_cases::rule_checks_take_all_their_pairs,
    use_cases::an_object_is_released_by_its_token_only,
    use_cases::a_static_lock_stays_while_its_holder_is_disconnected,
    use_cases::only_the_client_with_its_key_releases_a_lock,
    use_cases::four_operations_are_enough,
}
