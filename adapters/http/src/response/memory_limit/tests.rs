use super::*;
use crate::response::problem::HandlerResult;
use crate::transport::body::Body;
use std::future::{poll_fn, ready};
use std::pin::{Pin, pin};
use std::task::Poll;

/// Asks for an answer whose first and later versions have these sizes.
async fn request_answer(
    limit: &ResponseMemoryLimit,
    zone: u32,
    sizes: [usize; 2],
) -> HandlerResult {
    let build = |is_repeated| {
        let body = Body::from(vec![0_u8; sizes[usize::from(is_repeated)]]);
        ready(Ok(Response::new(body)))
    };
    let reader = Reader {
        principal: Principal::Local,
        zone: Some(ZoneId::new(zone)),
    };
    limit.build_within_limit(reader, build).await
}

/// The answer, if it need not wait.
async fn poll_once(mut handler: Pin<&mut impl Future<Output = HandlerResult>>) -> Option<Response> {
    match poll_fn(|context| Poll::Ready(handler.as_mut().poll(context))).await {
        Poll::Ready(answer) => Some(answer.expect("it is not refused")),
        Poll::Pending => None,
    }
}

#[test]
fn unread_answers_fill_their_zone_first_and_never_hold_up_small_ones() {
    let ran = tenure_rt::block_on(async {
        let limit = ResponseMemoryLimit::default();
        let get = async |zone, size| poll_once(pin!(request_answer(&limit, zone, [size; 2]))).await;
        let mut unread = Vec::new();
        for zone in 0..4 {
            unread.push(get(zone, ZONE_BYTES_MAX).await.expect("it has room"));
            assert!(get(zone, SMALL_BYTES_MAX + 1).await.is_none());
            assert!(get(zone, SMALL_BYTES_MAX).await.is_some());
        }
        let mut further = pin!(request_answer(&limit, 4, [2 * ZONE_BYTES_MAX; 2]));
        assert!(poll_once(further.as_mut()).await.is_none());
        unread.pop();
        assert!(poll_once(further).await.is_some());
    });
    ran.expect("there is a runtime");
}

#[test]
fn an_answer_that_has_outgrown_its_room_waits_again() {
    let ran = tenure_rt::block_on(async {
        let (limit, half) = (ResponseMemoryLimit::default(), ZONE_BYTES_MAX / 2);
        let first = request_answer(&limit, 0, [half; 2]).await;
        let second = request_answer(&limit, 0, [half; 2]).await;
        let mut grows = pin!(request_answer(&limit, 0, [half / 2, half + 1]));
        assert!(poll_once(grows.as_mut()).await.is_none());
        drop(first);
        assert!(poll_once(grows.as_mut()).await.is_none());
        drop(second);
        assert!(poll_once(grows).await.is_some());
    });
    ran.expect("there is a runtime");
}

#[test]
fn one_user_fills_no_zone_and_lists_of_all_zones_have_a_room_of_their_own() {
    let limit = ResponseMemoryLimit::default();
    let reserve = |user, zone: Option<u32>| {
        let reader = Reader {
            principal: Principal::Certificate(user),
            zone: zone.map(ZoneId::new),
        };
        limit.try_reserve(reader, USER_BYTES_MAX)
    };
    let of_all_zones = ["ann", "bob"].map(|user| reserve(user, None));
    assert!(of_all_zones.iter().all(Option::is_some));
    assert!(reserve("eve", None).is_none());
    assert!(reserve("ann", Some(0)).is_none());
    let of_default = ["eve", "tom"].map(|user| reserve(user, Some(0)));
    assert!(of_default.iter().all(Option::is_some));
}
