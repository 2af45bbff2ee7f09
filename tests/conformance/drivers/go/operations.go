package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os/exec"
	"regexp"
	"runtime"
	"strconv"
	"time"

	tenure "tenure.invalid/tenure.git/adapters/clients/go"
)

func serve(ctx context.Context, r request) (object, error) {
	c, h := find[*tenure.Client](&objects, r.Client), find[*handle](&objects, r.Handle)
	switch r.Op {
	case "connect":
		return object{}, connect(r)
	case "lock", "take", "campaign", "adopt":
		return claim(ctx, c, r)
	case "find_owned", "verify_owned", "renew_owned", "shorten_owned", "release_owned":
		return serveOwned(ctx, c, r)
	case "book":
		return book(ctx, c, r)
	case "cancel_booking":
		cancel := c.CancelBooking
		if r.Labels != "" {
			cancel = c.CancelPoolBooking
		}
		ended, err := cancel(ctx, cmp.Or(r.Labels, r.Name), r.Owner)
		return object{"ended": ended}, err
	case "close":
		return object{}, c.Close()
	case "cancel":
		find[context.CancelFunc](&cancels, r.Request)()
		return object{}, nil
	case "check":
		time.Sleep(millis(r.Block))
		at := monotonic()
		return object{"at": at, "held": h.lock.Err() == nil}, nil
	case "is_attached":
		return object{"attached": h.lock.Attached()}, nil
	case "collect_garbage":
		collectGarbage()
		return object{}, nil
	case "run_child":
		return object{}, exec.Command("true").Run()
	case "renew":
		return object{}, h.lock.Renew(ctx, millis(r.TTL))
	case "burst":
		return object{"finished": r.Tasks}, burst(ctx, c, r)
	case "cycles":
		return cycles(ctx, c, r), nil
	case "release":
		return object{}, h.lock.Release(ctx)
	case "done":
		return object{}, h.item.Done(ctx)
	case "fail":
		var reason error
		if r.Reason != nil {
			reason = errors.New(*r.Reason)
		}
		return object{}, h.item.Fail(ctx, reason)
	case "verify":
		fence, err := strconv.ParseUint(r.Fence.String(), 10, 64)
		if err != nil {
			return nil, err
		}
		held, err := c.Verify(ctx, r.Name, fence)
		return object{"held": held}, err
	case "resign":
		return object{}, h.lead.Resign(ctx)
	case "proclaim":
		return object{}, h.lead.Proclaim(ctx, r.Value)
	case "push":
		id, err := c.Push(ctx, r.Queue, []byte(r.Data), tenure.Channel(pairs(r.Channel)))
		return object{"item": id}, err
	case "set_limit":
		return object{}, c.SetLimit(ctx, r.Name, r.Group, r.Max)
	case "remove_limit":
		return object{}, c.RemoveLimit(ctx, r.Name)
	case "leader":
		leader, err := c.Leader(ctx, r.Name)
		return object{"leader": describe(leader)}, err
	case "observe":
		go observe(ctx, c, r)
		return object{}, nil
	}
	return nil, fmt.Errorf("there is no operation %q", r.Op)
}

// collectGarbage waits for finalizers, which run in one goroutine. Their order is
// unspecified, so only the second round shows that all of the first have run.
func collectGarbage() {
	for range 2 {
		finalized := make(chan struct{})
		runtime.SetFinalizer(new(handle), func(*handle) { close(finalized) })
		runtime.GC()
		<-finalized
	}
}

func serveOwned(ctx context.Context, c *tenure.Client, r request) (object, error) {
	switch lock := find[*tenure.OwnedLock](&objects, r.Handle); r.Op {
	case "verify_owned":
		held, err := lock.Verify(ctx)
		return object{"held": held}, err
	case "renew_owned":
		lasts, err := lock.Renew(ctx, millis(r.TTL))
		return object{"lasts_ms": lasts.Milliseconds()}, err
	case "shorten_owned":
		lasts, err := lock.Shorten(ctx, millis(r.TTL))
		return object{"lasts_ms": lasts.Milliseconds()}, err
	case "release_owned":
		return object{}, lock.Release(ctx)
	}
	lock, ok, err := c.FindOwned(ctx, r.Name, r.Owner)
	if !ok {
		return object{"fence": nil}, err
	}
	objects.Store(r.ID, lock)
	return object{"fence": strconv.FormatUint(lock.Fence(), 10)}, nil
}

func book(ctx context.Context, c *tenure.Client, r request) (object, error) {
	send := c.BookWhenFree
	if r.Labels != "" {
		send = c.BookFromPool
	}
	terms := []tenure.Option{tenure.Pick(r.Pick)}
	if r.Wait != nil {
		terms = append(terms, tenure.Wait(millis(*r.Wait)))
	}
	booking, err := send(ctx, cmp.Or(r.Labels, r.Name), r.Owner, millis(r.TTL), terms...)
	if booking.Queued() {
		return object{"ticket": booking.Ticket, "position": booking.Position}, err
	}
	return object{"lock": booking.Name, "fence": strconv.FormatUint(booking.Fence, 10)}, err
}

func connect(r request) error {
	config := tenure.Config{URLs: r.URLs, APIKey: r.APIKey, CA: r.CA, Zone: r.Zone, Proxy: r.Proxy, Patience: millis(r.Patience)}
	if r.URLs == nil {
		config.URLs = r.Endpoints // either port will do
	}
	if r.Discovery != nil {
		config.Discovery = map[bool]tenure.Switch{true: tenure.On, false: tenure.Off}[*r.Discovery]
	}
	c, err := tenure.New(config)
	if err != nil {
		return settingsError{err}
	}
	objects.Store(r.ID, c)
	return nil
}

func claim(ctx context.Context, c *tenure.Client, r request) (ok object, err error) {
	if r.Timeout != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, millis(*r.Timeout)+time.Second/2)
		defer cancel()
		if r.Wait == nil || *r.Wait > *r.Timeout { // as the README advises
			r.Wait = r.Timeout
		}
	}
	h, ok := new(handle), object{}
	switch {
	case r.Op == "take":
		if h.item, err = c.Take(ctx, r.Queue, options(r)...); err == nil {
			h.lock = h.item.Lock
			ok = object{"item": h.item.ID, "data": string(h.item.Data), "attempt": h.item.Attempt}
		}
	case r.Op == "campaign":
		if h.lead, err = c.Campaign(ctx, r.Name, r.Value, options(r)...); err == nil {
			h.lock = h.lead.Lock
		}
	case r.Op == "adopt":
		h.lock, err = c.AdoptExclusive(ctx, r.Name, r.Token)
	case r.Labels != "":
		h.lock, err = c.LockFromPool(ctx, r.Labels, r.Count, options(r)...)
	case r.Any != "":
		h.lock, err = c.LockAny(ctx, r.Names, options(r)...)
	case r.Names != nil:
		h.lock, err = c.LockAll(ctx, r.Names, options(r)...)
	case r.Name != "":
		h.lock, err = c.Lock(ctx, r.Name, options(r)...)
	default:
		h.lock, err = c.Admit(ctx, pairs(r.Limits), options(r)...)
	}
	if err != nil {
		return nil, err
	}
	objects.Store(r.ID, h)
	go h.work(r.ID)
	ok["fence"] = strconv.FormatUint(h.lock.Fence(), 10)
	ok["lock"] = h.lock.Name()
	ok["names"] = h.lock.Names()
	ok["token"] = h.lock.Token()
	return ok, nil
}

func burst(ctx context.Context, c *tenure.Client, r request) (first error) {
	results := make(chan error)
	for task := range r.Tasks {
		go func() {
			lock, err := c.Lock(ctx, cmp.Or(r.Name, r.Prefix+strconv.Itoa(task)), options(r)...)
			if err == nil {
				err = lock.Release(ctx)
			}
			results <- err
		}()
	}
	for range r.Tasks {
		first = cmp.Or(first, <-results)
	}
	return first
}

func options(r request) []tenure.Option {
	all := []tenure.Option{tenure.TTL(millis(r.TTL)), tenure.Fields(r.Fields), tenure.AtLeast(millis(r.AtLeast)), tenure.Pick(r.Pick)}
	if r.Owner != "" {
		all = append(all, tenure.Owner(r.Owner))
	}
	if r.Wait != nil {
		all = append(all, tenure.Wait(millis(*r.Wait)))
	}
	if r.ReleaseOnExit {
		all = append(all, tenure.ReleaseOnExit())
	}
	if r.Shared {
		all = append(all, tenure.Shared())
	}
	if r.Renew != nil && !*r.Renew {
		all = append(all, tenure.NoRenew())
	}
	if r.Permits != 0 {
		all = append(all, tenure.Permits(r.Permits))
	}
	if r.Capacity != 0 {
		all = append(all, tenure.Capacity(r.Capacity))
	}
	if r.Limits != "" {
		all = append(all, tenure.Limits(pairs(r.Limits)))
	}
	if r.Priority != nil {
		all = append(all, tenure.WaitPriority(*r.Priority))
	}
	if r.Mode != "" {
		all = append(all, tenure.Mode(r.Mode))
	}
	for at, mode := range r.Modes {
		all = append(all, tenure.ModeOf(r.Names[at], mode))
	}
	if r.Tolerates != "" {
		all = append(all, tenure.Tolerates(r.Tolerates))
	}
	return all
}

func observe(ctx context.Context, c *tenure.Client, r request) {
	for leader, err := range c.Observe(ctx, r.Name) {
		if err != nil {
			log.Printf("the observer %d has ended: %v", r.ID, err)
			return
		}
		say(object{"event": "leader", "handle": r.ID, "leader": describe(leader)})
	}
}

func describe(leader *tenure.Leader) object {
	if leader == nil {
		return nil
	}
	described := object{"fence": strconv.FormatUint(leader.Fence, 10), "value": nil}
	if leader.Value != "" {
		described["value"] = leader.Value
	}
	return described
}

var pair = regexp.MustCompile(`(\w+)="([^"]*)"`)

// pairs reads the simple pairs that the cases write.
func pairs(text string) tenure.Pairs {
	found := tenure.Pairs{}
	for _, match := range pair.FindAllStringSubmatch(text, -1) {
		found[match[1]] = match[2]
	}
	return found
}
