// SPDX-License-Identifier: Apache-2.0

// Command driver exposes the Go library to the shared suite; see ../README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"time"

	"holdfast.example/holdfast"
)

type object map[string]any

func (o object) text(name string) string {
	value, _ := o[name].(string)
	return value
}

func (o object) number(name string) int {
	value, _ := o[name].(float64)
	return int(value)
}

func (o object) millis(name string) time.Duration {
	return time.Duration(o.number(name)) * time.Millisecond
}

func (o object) texts(name string) (texts []string) {
	values, _ := o[name].([]any)
	for _, value := range values {
		texts = append(texts, value.(string))
	}
	return texts
}

var clients, locks, blocks, loops, sessionless sync.Map

func lookup[T any](from *sync.Map, name string) *T {
	value, _ := from.Load(name)
	found, _ := value.(*T)
	return found
}

func handle(ctx context.Context, r object) (object, error) {
	client, lock := lookup[holdfast.Client](&clients, r.text("client")), lookup[holdfast.Lock](&locks, r.text("lock"))
	if lock := lookup[holdfast.SessionlessLock](&sessionless, r.text("lock")); lock != nil {
		switch r.text("op") {
		case "release":
			return object{}, lock.Release(ctx)
		case "check":
			return object{"held": lock.Err() == nil}, nil
		case "renew":
			return object{}, lock.Renew(ctx, r.millis("lease_ms"))
		}
	}
	switch r.text("op") {
	case "connect":
		return object{}, connect(r)
	case "close":
		return object{}, client.Close()
	case "acquire":
		return acquire(ctx, client, r)
	case "release":
		if b := lookup[block](&blocks, r.text("lock")); b != nil {
			return object{}, b.leave()
		}
		return object{}, lock.Release()
	case "check":
		return object{"held": lock.Err() == nil}, nil
	case "await_loss":
		lost := make(chan error)
		context.AfterFunc(lock.Context(), func() {
			lost <- context.Cause(lock.Context())
			time.Sleep(r.millis("stall_ms"))
		})
		loss := describe(<-lost)
		delete(loss, "error")
		return loss, nil
	case "heartbeat":
		return object{}, lock.Heartbeat(ctx)
	case "nest":
		return nest(ctx, client, r)
	case "siblings":
		return siblings(ctx, client, r)
	case "burst":
		return burst(ctx, client, r)
	case "crowd":
		return crowd(ctx, client, r)
	case "enter":
		return enter(ctx, client, r)
	case "inside":
		return lookup[block](&blocks, r.text("lock")).inside(r)
	case "dispatch":
		return dispatch(ctx, client, r)
	case "campaign":
		leadership, err := client.Campaign(ctx, r.text("key"), r.text("value"))
		if err != nil {
			return nil, err
		}
		return keep(r, leadership.Lock), nil
	case "observe":
		return observe(ctx, client, r)
	case "exit":
		if err := errors.Join(lock.Release(), client.Close()); err != nil {
			return nil, err
		}
		os.Exit(0)
	case "lead":
		return object{}, lead(ctx, client, r)
	case "resign":
		return object{}, lookup[loop](&loops, r.text("lock")).latest().Release()
	case "term", "finish", "cancel":
		return control(lookup[loop](&loops, r.text("lock")), r), nil
	case "inspect":
		return inspect(ctx, client, r)
	case "acquire_sessionless":
		ctx, cancel := cancellable(ctx, r)
		defer cancel()
		lock, err := client.AcquireSessionless(ctx, r.text("key"), lockOptions(r)...)
		return keepSessionless(r, lock, err)
	case "restore":
		lock, err := client.Restore(r.text("handle"))
		return keepSessionless(r, lock, err)
	}
	return nil, fmt.Errorf("unknown op %q", r.text("op"))
}

func connect(r object) error {
	ttl := r.millis("ttl_ms")
	if r["ttl_ms"] == 0.0 {
		ttl = holdfast.NoTTL
	}
	maxHold := r.millis("max_hold_ms")
	if r["max_hold_ms"] == 0.0 {
		maxHold = holdfast.NoMaxHold
	}
	client, err := holdfast.New(holdfast.Config{
		Addresses: r.texts("addresses"), Namespace: r.text("namespace"), Name: r.text("name"), TTL: ttl, MaxHold: maxHold,
		ReconnectGrace: r.millis("reconnect_grace_ms"), ConnectTimeout: r.millis("connect_timeout_ms"),
		TLSCA: r.text("tls_ca"), TLSCert: r.text("tls_cert"), TLSKey: r.text("tls_key"),
		TLSServerName: r.text("tls_server_name"), Token: r.text("token"), TokenFile: r.text("token_file"),
		BackgroundRelease: r["background_release"] == true, ReleaseOnDisconnect: r["release_on_disconnect"] == true,
	})
	clients.Store(r.text("client"), client)
	return err
}

func keep(r object, lock *holdfast.Lock) object {
	blocks.Delete(r.text("lock"))
	sessionless.Delete(r.text("lock"))
	locks.Store(r.text("lock"), lock)
	return object{"tokens": lock.Tokens(), "owner": lock.Owner()}
}

func keepSessionless(r object, lock *holdfast.SessionlessLock, err error) (object, error) {
	if err != nil {
		return nil, err
	}
	sessionless.Store(r.text("lock"), lock)
	shown := fmt.Sprintf("%[1]v %+[1]v %#[1]v %[1]s", lock)
	return object{"tokens": []int64{lock.Token()}, "key": lock.Key(), "handle": lock.Serialize(), "shown": shown}, nil
}

func lockOptions(r object) []holdfast.Option {
	options := []holdfast.Option{holdfast.WithOwner(r.text("owner")), holdfast.WithNote(r.text("note"))}
	for name, option := range map[string]func(time.Duration) holdfast.Option{
		"wait_ms": holdfast.WithWait, "lease_ms": holdfast.WithLease, "max_hold_ms": holdfast.WithMaxHold,
		"min_hold_ms": holdfast.WithMinHold, "heartbeat_ms": holdfast.WithHeartbeat,
	} {
		if r[name] != nil {
			options = append(options, option(r.millis(name)))
		}
	}
	switch r.text("mode") {
	case "shared":
		options = append(options, holdfast.WithShared())
	case "permit":
		options = append(options, holdfast.WithPermits(uint32(r.number("limit"))))
	}
	return options
}

func cancellable(ctx context.Context, r object) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if r["cancel_after_us"] != nil {
		time.AfterFunc(time.Duration(r.number("cancel_after_us"))*time.Microsecond, cancel)
	}
	if r["deadline_ms"] != nil {
		limited, stop := context.WithTimeout(ctx, r.millis("deadline_ms"))
		context.AfterFunc(limited, stop)
		return limited, cancel
	}
	return ctx, cancel
}

func acquire(ctx context.Context, client *holdfast.Client, r object) (object, error) {
	ctx, cancel := cancellable(ctx, r)
	defer cancel()
	lock, err := client.AcquireAll(ctx, r.texts("keys"), lockOptions(r)...)
	if err != nil {
		return nil, err
	}
	return keep(r, lock), nil
}

func nest(ctx context.Context, client *holdfast.Client, r object) (object, error) {
	result := object{}
	return result, client.WithLock(ctx, r.text("key"), func(_ context.Context, outer *holdfast.Lock) error {
		inner, err := outer.Reenter()
		if err != nil {
			return err
		}
		err = inner.Release()
		result["tokens"], result["held"] = []int64{outer.Token(), inner.Token()}, outer.Err() == nil
		return err
	})
}

func parallel(count int, work func(i int) error) error {
	failures := make([]error, count)
	var group sync.WaitGroup
	for i := range count {
		group.Go(func() { failures[i] = work(i) })
	}
	group.Wait()
	return errors.Join(failures...)
}

func siblings(ctx context.Context, client *holdfast.Client, r object) (object, error) {
	results := make([]any, r.number("count"))
	return object{"results": results}, client.WithLock(ctx, r.text("key"), func(ctx context.Context, _ *holdfast.Lock) error {
		return parallel(len(results), func(i int) error {
			lock, err := client.Acquire(ctx, r.text("key"), holdfast.WithWait(r.millis("wait_ms")))
			if err != nil {
				results[i] = describe(err)["error"]
				return nil
			}
			results[i] = "acquired"
			return lock.Release()
		})
	})
}

func burst(ctx context.Context, client *holdfast.Client, r object) (object, error) {
	held := make([]*holdfast.Lock, r.number("count"))
	options := []holdfast.Option{holdfast.WithWait(time.Minute)}
	if r["max_hold_ms"] != nil {
		options = append(options, holdfast.WithMaxHold(r.millis("max_hold_ms")))
	}
	err := parallel(len(held), func(i int) (err error) {
		held[i], err = client.Acquire(ctx, fmt.Sprint(r.text("prefix"), i), options...)
		return err
	})
	if err != nil {
		return nil, err
	}
	if r["max_hold_ms"] != nil {
		unreleased.Store(&held, nil)
		return object{"acquired": len(held)}, nil
	}
	return releaseAll(held)
}

// unreleased keeps the handles of bursts reachable.
var unreleased sync.Map

func releaseAll(held []*holdfast.Lock) (object, error) {
	return object{"acquired": len(held)}, parallel(len(held), func(i int) error { return held[i].Release() })
}

func nothing(context.Context, *holdfast.Lock) error { return nil }

func crowd(ctx context.Context, client *holdfast.Client, r object) (object, error) {
	return object{"acquired": r.number("count")}, parallel(r.number("count"), func(int) error {
		return client.WithLock(ctx, r.text("key"), nothing, holdfast.WithWait(10*time.Minute))
	})
}

func dispatch(ctx context.Context, client *holdfast.Client, r object) (object, error) {
	try := func() (*holdfast.Lock, error) { return client.TryAcquire(ctx, r.text("key")) }
	if r["limit"] != nil {
		semaphore := client.Semaphore(r.text("key"), uint32(r.number("limit")))
		try = func() (*holdfast.Lock, error) { return semaphore.TryAcquire(ctx) }
	}
	var held []*holdfast.Lock
	for range r.number("count") {
		if lock, err := try(); err == nil {
			held = append(held, lock)
		} else if !errors.Is(err, holdfast.ErrBusy) {
			return nil, err
		}
	}
	return releaseAll(held)
}

// block is a running WithLock call.
type block struct {
	client *holdfast.Client
	ctx    context.Context
	leave  func() error
}

func enter(ctx context.Context, client *holdfast.Client, r object) (object, error) {
	entered, stop, result := make(chan object), make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(result)
		result <- client.WithLock(ctx, r.text("key"), func(ctx context.Context, lock *holdfast.Lock) error {
			response, signal := keep(r, lock), sync.OnceFunc(func() { close(stop) })
			blocks.Store(r.text("lock"), &block{client, ctx, func() error { signal(); return <-result }})
			entered <- response
			<-stop
			return nil
		})
	}()
	select {
	case response := <-entered:
		return response, nil
	case err := <-result:
		return nil, err
	}
}

func (b *block) inside(r object) (object, error) {
	if outer := holdfast.FromContext(b.ctx); outer.Key() == r.text("key") {
		inner, err := outer.Reenter()
		if err != nil {
			return nil, err
		}
		return object{"tokens": inner.Tokens()}, inner.Release()
	}
	result := object{}
	return result, b.client.WithLock(b.ctx, r.text("key"), func(_ context.Context, inner *holdfast.Lock) error {
		result["tokens"] = inner.Tokens()
		return nil
	}, holdfast.WithWait(r.millis("wait_ms")))
}

func observe(ctx context.Context, client *holdfast.Client, r object) (object, error) {
	var values []string
	for leader, err := range client.Observe(ctx, r.text("key")) {
		if err != nil {
			return nil, err
		}
		if leader.Token != 0 {
			values = append(values, leader.Value)
		}
		if leader.Value == r.text("until") {
			break
		}
	}
	return object{"values": values}, nil
}

// loop is a running Lead call.
type loop struct {
	cancel  context.CancelFunc
	results chan error

	mu               sync.Mutex
	started, running int
	ctx              context.Context // of the latest term
	term             *holdfast.Leadership
	tokens           []int64
}

func (l *loop) latest() *holdfast.Leadership {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term
}

func lead(ctx context.Context, client *holdfast.Client, r object) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l := &loop{cancel: cancel, results: make(chan error, 1)}
	loops.Store(r.text("lock"), l)
	return client.Lead(ctx, r.text("key"), r.text("value"), func(ctx context.Context, term *holdfast.Leadership) error {
		l.mu.Lock()
		l.started, l.running, l.ctx, l.term, l.tokens = l.started+1, l.running+1, ctx, term, term.Tokens()
		l.mu.Unlock()
		err := <-l.results
		l.mu.Lock()
		defer l.mu.Unlock()
		l.running--
		return err
	})
}

func control(l *loop, r object) object {
	switch {
	case l == nil:
		return object{"started": 0}
	case r.text("op") == "cancel":
		l.cancel()
	case r["fail"] == true:
		l.results <- errors.New("the work failed")
	case r.text("op") == "finish":
		l.results <- nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return object{"started": l.started, "running": l.running, "tokens": l.tokens, "stopping": l.ctx != nil && l.ctx.Err() != nil}
}

func inspect(ctx context.Context, client *holdfast.Client, r object) (object, error) {
	state, err := client.Inspect(ctx, r.text("key"))
	holders, waiters := []object{}, []object{}
	for _, h := range state.Holders {
		holders = append(holders, object{
			"note": h.Note, "mode": h.Mode, "name": h.Client.Name, "host": h.Client.Host, "pid": h.Client.PID,
			"token": h.Token, "held_ms": h.HeldFor.Milliseconds(), "expires_ms": h.ExpiresIn.Milliseconds(),
		})
	}
	for _, w := range state.Waiters {
		waiters = append(waiters, object{
			"note": w.Note, "mode": w.Mode, "name": w.Client.Name, "host": w.Client.Host, "pid": w.Client.PID,
			"waited_ms": w.WaitingFor.Milliseconds(),
		})
	}
	return object{
		"locked": state.Locked, "holders": holders, "holder_count": state.HolderCount, "waiters": waiters, "waiter_count": state.WaiterCount,
	}, err
}

func describe(err error) object {
	result := object{"error": "other", "message": err.Error()}
	for name, kind := range map[string]error{
		"busy": holdfast.ErrBusy, "lost": holdfast.ErrLost, "unavailable": holdfast.ErrUnavailable,
		"invalid_argument": holdfast.ErrInvalidArgument, "self_wait": holdfast.ErrSelfWait,
		"unauthenticated": holdfast.ErrUnauthenticated, "permission_denied": holdfast.ErrPermissionDenied,
		"resource_exhausted": holdfast.ErrResourceExhausted,
	} {
		if errors.Is(err, kind) {
			result["error"] = name
		}
	}
	if errors.Is(err, context.Canceled) {
		result["error"] = "cancelled"
	}
	if lost, ok := errors.AsType[*holdfast.LostError](err); ok {
		result["reason"] = lost.Reason
	}
	return result
}

func main() {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var writing sync.Mutex
	for {
		var request object
		if err := in.Decode(&request); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		go func() {
			response, err := handle(context.Background(), request)
			if err != nil {
				response = describe(err)
			}
			response["id"] = request["id"]
			writing.Lock()
			defer writing.Unlock()
			if err := out.Encode(response); err != nil {
				log.Fatal(err)
			}
		}()
	}
}
