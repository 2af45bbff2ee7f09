package transport

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	maxWithdrawals = 10_000
	// withdrawalsAtOnce is how many are open while they succeed.
	withdrawalsAtOnce = 32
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
}

// withdrawals is a client's queue.
type withdrawals struct {
	count    atomic.Int64  // also those that are being sent
	turn     chan struct{} // the one that fills it is next
	open     chan struct{} // an element for each that is being sent
	isServed atomic.Bool   // the last one got an answer
}

// Withdraw ends a claim in the background, if an attempt may have had an effect.
// A static lock would not end by itself.
func (t *Transport) Withdraw(ctx context.Context, claim *Request, description string, isStatic bool) {
	if claim.unsettled.Load() <= 0 {
		return
	}
	w := &withdrawal{ctx: context.WithoutCancel(ctx), description: description, isStatic: isStatic, key: claim.Key}
	w.until = t.Now() + CleanupPatience
	if isStatic {
		w.until += Forever
	}
	count := t.withdrawals.count.Add(1)
	if count > maxWithdrawals {
		t.withdrawals.count.Add(-1)
		t.giveUp(w, "too many withdrawals are waiting")
		return
	} else if count == 1 { // an outage may have begun since the last one
		t.withdrawals.isServed.Store(false)
	}
	waiting, endWait := context.WithCancel(w.ctx)
	endTask := t.Begin(description)
	go func() {
		defer endWait()
		defer endTask()
		defer t.withdrawals.count.Add(-1)
		for !t.withdraw(w) {
		}
	}()
	Sleep(waiting, withdrawalWait)
}

// withdraw waits for its turn, and sends one request. While requests succeed, it passes
// the turn on at once, and has only one attempt. So an outage has one loop of retries.
func (t *Transport) withdraw(w *withdrawal) (hasEnded bool) {
	ws := &t.withdrawals
	ws.turn <- struct{}{}
	ws.open <- struct{}{}
	defer func() { <-ws.open }()
	triesOnce := ws.isServed.Load()
	if triesOnce {
		<-ws.turn
	} else {
		defer func() { <-ws.turn }()
	}
	left := w.until - t.Now()
	if left <= 0 || t.background.Err() != nil { // the claim ends by itself, or Close has reported it
		return true
	}
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	defer context.AfterFunc(t.background, cancel)()
	r := &Request{Method: "POST", Path: "/claims:withdraw", Key: w.key, OutlivesClose: true, isWithdrawal: true, triesOnce: triesOnce}
	r.Patience = min(max(left, minWithdrawalPatience), CleanupPatience)
	_, err := t.Send(ctx, r, nil)
	refusal, isRefused := err.(*Refusal)
	ws.isServed.Store(err == nil || isRefused)
	if isRefused {
		t.giveUp(w, refusal.Error())
	} else if err != nil {
		Sleep(ctx, MaxPause) // it may have failed at once
	}
	return err == nil || isRefused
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
