package transport

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	maxWithdrawals = 10_000
	// withdrawalBatch is how many are sent at once after one has succeeded.
	withdrawalBatch = 32
	// withdrawalWait is how long a cancelled call waits for its withdrawal.
	withdrawalWait = 100 * time.Millisecond
	// With less patience, claims that are about to be given up would get attempts without pauses.
	minWithdrawalPatience = 5 * time.Second
)

// A withdrawal cancels the ticket of a claim, or releases its grant. Closing the
// connection is not enough: a claim with a key keeps its position and grant.
type withdrawal struct {
	ctx         context.Context // the values of the claim's
	description string
	isStatic    bool
	key         Key
	until       time.Duration // when it is given up
	end         func()
}

// withdrawals is a client's queue. One goroutine works on it while it is not empty.
type withdrawals struct {
	mu    sync.Mutex
	queue []*withdrawal
	count int // also those that are being sent
}

// Withdraw ends a claim in the background, if an attempt may have had an effect.
// A static lock would not end by itself.
func (t *Transport) Withdraw(ctx context.Context, claim *Request, description string, isStatic bool) {
	if claim.unsettled.Load() <= 0 {
		return
	}
	ended, endTask := make(chan struct{}), t.Begin(description)
	w := &withdrawal{ctx: context.WithoutCancel(ctx), description: description, isStatic: isStatic, key: claim.Key}
	w.until = t.Now() + CleanupPatience
	w.end = func() { endTask(); close(ended) }
	if isStatic {
		w.until += Forever
	}
	if !t.enqueue(w) {
		t.giveUp(w, "too many withdrawals are waiting")
		w.end()
	}
	select {
	case <-ended:
	case <-time.After(withdrawalWait):
	}
}

func (t *Transport) enqueue(w *withdrawal) (hasRoom bool) {
	ws := &t.withdrawals
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.count == maxWithdrawals {
		return false
	}
	ws.queue = append(ws.queue, w)
	if ws.count++; ws.count == 1 {
		go t.withdrawAll()
	}
	return true
}

// withdrawAll sends one request at a time while requests fail. After a success it
// sends a batch, in which each has one attempt.
func (t *Transport) withdrawAll() {
	for isServed, isLeft := false, true; isLeft; {
		batch := t.withdrawals.take(isServed)
		outcomes := make([]withdrawalOutcome, len(batch))
		var sending sync.WaitGroup
		for at, w := range batch {
			sending.Add(1)
			go func() {
				defer sending.Done()
				outcomes[at] = t.withdraw(w, isServed)
			}()
		}
		sending.Wait()
		isServed, isLeft = t.withdrawals.settle(batch, outcomes)
	}
}

type withdrawalOutcome int

const (
	answered withdrawalOutcome = iota
	unanswered
	givenUp
)

func (t *Transport) withdraw(w *withdrawal, triesOnce bool) withdrawalOutcome {
	left := w.until - t.Now()
	if left <= 0 || t.background.Err() != nil { // the claim ends by itself, or Close has reported it
		return givenUp
	}
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	defer context.AfterFunc(t.background, cancel)()
	r := &Request{Method: "POST", Path: "/claims:withdraw", Key: w.key, OutlivesClose: true, isWithdrawal: true, triesOnce: triesOnce}
	r.Patience = min(max(left, minWithdrawalPatience), CleanupPatience)
	_, err := t.Send(ctx, r, nil)
	var refusal *Refusal
	if errors.As(err, &refusal) {
		t.giveUp(w, refusal.Error())
	} else if err != nil {
		Sleep(ctx, MaxPause) // it may have failed at once
		return unanswered
	}
	return answered
}

// giveUp waits for the log, because the program may exit as soon as the withdrawal has ended.
func (t *Transport) giveUp(w *withdrawal, reason string) {
	message := "tenure: a cancelled claim could not be withdrawn, so it ends by itself"
	if w.isStatic {
		message = "tenure: " + w.description + " failed: if the static lock was granted, it needs `tenure force-unlock`"
	}
	if t.IsNewWarning(message) {
		t.options.Log.WarnContext(w.ctx, message+"; servers of version 0.2 cannot withdraw claims", "reason", reason)
	}
}

func (ws *withdrawals) take(isBatch bool) []*withdrawal {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	size := 1
	if isBatch {
		size = min(len(ws.queue), withdrawalBatch)
	}
	batch := append([]*withdrawal(nil), ws.queue[:size]...)
	clear(ws.queue[:size])
	ws.queue = ws.queue[size:]
	return batch
}

// settle queues the unanswered withdrawals again, and ends the others.
func (ws *withdrawals) settle(batch []*withdrawal, outcomes []withdrawalOutcome) (isServed, isLeft bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	isServed = true
	for at, w := range batch {
		isServed = isServed && outcomes[at] == answered
		if outcomes[at] == unanswered {
			ws.queue = append(ws.queue, w)
		} else {
			ws.count--
			w.end()
		}
	}
	return isServed, ws.count > 0
}
