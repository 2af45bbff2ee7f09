//! Reads the rows of the table, and makes the part that a user of `schema!` asks for.
//!
//! Names in the table mean what they mean where a part is used. So this module depends on none of them.

/// Writes all parts of all rows. `pick!` keeps one, and the others are never compiled.
macro_rules! parts {
    (
        { $part:ident $head:tt $rest:tt }
        commands_with $proof:ident $key:ident {$(
            $(#[$p_doc:meta])* $p:ident { $($(#[$pf_doc:meta])* $pf:ident: $pf_type:ty = $pf_register:tt,)* }
            $(#[$p_meaning:meta])* native: $p_native:ident = $p_number:literal,
            log: $p_log:tt, since: $p_since:ident, check: $p_check:expr,
            needs: $p_needs:expr, counted: $p_counted:literal, signs: $p_signs:expr;
        )*}
        commands {$(
            $(#[$c_doc:meta])* $c:ident { $($(#[$cf_doc:meta])* $cf:ident: $cf_type:ty = $cf_register:tt,)* }
            $(#[$c_meaning:meta])* native: $c_native:ident = $c_number:literal,
            log: $c_log:tt, since: $c_since:ident, check: $c_check:expr,
            needs: $c_needs:expr, counted: $c_counted:expr;
        )*}
        answers {$(
            $(#[$a_doc:meta])* $a:ident { $($(#[$af_doc:meta])* $af:ident: $af_type:ty = $af_register:tt,)* }
            native: $a_native:ident, snapshot: $a_snapshot:literal;
        )*}
    ) => {
        $crate::protocol::schema::pick! {
            $part $head $rest

            // Variants of enums.
            requests {
                $($(#[$p_doc])* $p {
                    /// The grant, with its proof.
                    $proof: Proof,
                    $($(#[$pf_doc])* $pf: $pf_type,)*
                },)*
                $($(#[$c_doc])* $c { $($(#[$cf_doc])* $cf: $cf_type,)* },)*
            }
            operations {
                $($(#[$p_doc])* $p {
                    /// The key of any lock of the grant.
                    key: Key,
                    /// The fence of the grant. The server that took the request has checked the proof
                    /// (rule 24).
                    fence: Fence,
                    $($(#[$pf_doc])* $pf: $pf_type,)*
                },)*
                $($(#[$c_doc])* $c { $($(#[$cf_doc])* $cf: $cf_type,)* },)*
            }
            answers {
                $($(#[$a_doc])* $a { $($(#[$af_doc])* $af: $af_type,)* },)*
            }

            // Arms of a `match` on an `ClientRequest`.
            to_operation {
                $(ClientRequest::$p { $proof, $($pf),* } => Operation::$p { key: $proof.key, fence: $proof.fence, $($pf),* },)*
                $(ClientRequest::$c { $($cf),* } => Operation::$c { $($cf),* },)*
            }
            signs {
                $(ClientRequest::$p { $proof, $($pf),* } => Some(($proof, $p_signs)),)*
            }
            needs {
                $(ClientRequest::$p { $proof, $($pf),* } => { let _ = ($proof, $($pf),*); $p_needs })*
                $(ClientRequest::$c { $($cf),* } => { let _ = ($($cf,)*); $c_needs })*
            }
            counted {
                $(ClientRequest::$p { .. } => $p_counted,)*
                $(ClientRequest::$c { $($cf),* } => { let _ = ($($cf,)*); $c_counted })*
            }

            // Arms of a `match` on an `Operation`.
            check {
                $(Operation::$p { key: $key, $($pf,)* .. } => { let _ = ($key, $($pf,)*); $p_check })*
                $(Operation::$c { $($cf),* } => { let _ = ($($cf,)*); $c_check })*
            }
            since {
                $(Operation::$p { .. } => Level::$p_since,)*
                $(Operation::$c { .. } => Level::$c_since,)*
            }

            // Rows of `commands!`, `formats!`, `messages!` and `stored_answers!`.
            numbers {
                $($(#[$p_meaning])* $p_native = $p_number Execute,)*
                $($(#[$c_meaning])* $c_native = $c_number Execute,)*
            }
            log {{
                $($p_log $p { key, fence, $($pf),* } = (key fence $($pf)*);)*
                $($c_log $c { $($cf),* } = ($($cf)*);)*
            }}
            native_requests {{
                $($p_native $p { $proof, $($pf),* } = $proof:UNLOCK_TOKEN $($pf:$pf_register)*;)*
                $($c_native $c { $($cf),* } = $($cf:$cf_register)*;)*
            }}
            native_answers {{
                $($a_native $a { $($af),* } = $($af:$af_register)*;)*
            }}
            snapshot {{
                $($a_snapshot $a { $($af),* };)*
            }}
        }
    };
}

/// Defines `pick!` for the names of the parts. `$d` is a dollar sign, which a macro cannot write itself.
macro_rules! define_pick {
    ($d:tt $($part:ident)*) => {
        /// Drops parts until the wanted one is first, and puts that between head and rest.
        macro_rules! pick_part {
            $(($part [$d($d head:tt)*] { $d($d rest:tt)* } $part { $d($d rows:tt)* } $d($d others:tt)*) => {
                $d($d head)* { $d($d rows)* $d($d rest)* }
            };)*
            ($d wanted:ident $d head:tt $d rest:tt $d other:ident $d rows:tt $d($d others:tt)*) => {
                $crate::protocol::schema::pick! { $d wanted $d head $d rest $d($d others)* }
            };
        }
    };
}

define_pick!($ requests operations answers to_operation signs needs counted check since numbers log native_requests native_answers snapshot);

pub(crate) use {parts, pick_part as pick};
