// SPDX-License-Identifier: Apache-2.0

// The Go client that compare.py measures: redsync HOST:PORT [MILLISECONDS BETWEEN TWO ATTEMPTS], or redsync holdfast
// ADDRESS for Holdfast's library. ../README.md says what a line asks for and what is answered.
package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"holdfast.example/holdfast"
)

type client interface {
	take(key string) (release func() error)
	Close() error
}

var (
	load      string // the one that is running
	aloneKeys int    // used so far
)

// connect makes client number n. Holdfast's goes to one of the daemons in turn; redsync's to all servers, as a Redlock.
func connect(n int) client {
	if os.Args[1] == "holdfast" {
		daemons := strings.Split(os.Args[2], ",")
		c, err := holdfast.New(holdfast.Config{Addresses: []string{daemons[n%len(daemons)]}, BackgroundRelease: load == "background"})
		check(err)
		return holdfastClient{c}
	}
	var connections []*redis.Client
	var pools []redsyncredis.Pool
	for address := range strings.SplitSeq(os.Args[1], ",") {
		connection := redis.NewClient(&redis.Options{Addr: address, PoolSize: 64})
		connections, pools = append(connections, connection), append(pools, goredis.NewPool(connection))
	}
	return redsyncClient{connections, redsync.New(pools...)}
}

type holdfastClient struct{ *holdfast.Client }

func (c holdfastClient) take(key string) func() error {
	lock, err := c.Acquire(context.Background(), key)
	check(err)
	return lock.Release
}

type redsyncClient struct {
	connections []*redis.Client
	locks       *redsync.Redsync
}

func (c redsyncClient) Close() error {
	var failures []error
	for _, connection := range c.connections {
		failures = append(failures, connection.Close())
	}
	return errors.Join(failures...)
}

func (c redsyncClient) take(key string) func() error {
	options := []redsync.Option{redsync.WithExpiry(30 * time.Second), redsync.WithTries(math.MaxInt32)}
	if len(os.Args) > 2 {
		pause, _ := strconv.Atoi(os.Args[2])
		options = append(options, redsync.WithRetryDelay(time.Duration(pause)*time.Millisecond))
	}
	mutex := c.locks.NewMutex(key, options...)
	check(mutex.Lock())
	return func() error {
		_, err := mutex.Unlock()
		return err
	}
}

func give(release func() error) { check(release()) }

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// Each of count clients does its work, with connections of its own or all with one pool.
func many(count int, shared bool, work func(c client, number int)) {
	common := connect(0)
	defer common.Close()
	var all sync.WaitGroup
	for number := range count {
		all.Add(1)
		go func() {
			defer all.Done()
			own := common
			if !shared {
				own = connect(number)
				defer own.Close()
			}
			work(own, number)
		}()
	}
	all.Wait()
}

func alone(span time.Duration) (float64, int) {
	end := time.Now().Add(span)
	var times []time.Duration
	many(1, true, func(c client, _ int) {
		for begin := time.Now(); begin.Before(end); begin = time.Now() {
			aloneKeys++
			give(c.take("alone-" + strconv.Itoa(aloneKeys)))
			times = append(times, time.Since(begin))
		}
	})
	slices.Sort(times)
	return 1e6 * times[len(times)/2].Seconds(), len(times)
}

func pairs(span time.Duration) (float64, int) {
	end := time.Now().Add(span)
	done := make([]int, 64)
	many(64, true, func(c client, number int) {
		for time.Now().Before(end) {
			give(c.take(fmt.Sprint("own-", number)))
			done[number]++
		}
	})
	sum := 0
	for _, one := range done {
		sum += one
	}
	return float64(sum) / span.Seconds(), sum
}

func handoff(span time.Duration) (float64, int) {
	end := time.Now().Add(span)
	// Changed only by who has the lock.
	last, grants, handoffs := -1, 0, 0
	many(16, false, func(c client, number int) {
		for time.Now().Before(end) {
			mutex := c.take("one")
			if last >= 0 && last != number {
				handoffs++
			}
			last = number
			grants++
			give(mutex)
		}
	})
	return float64(handoffs) / span.Seconds(), grants
}

func use(span time.Duration) (float64, int) {
	end := time.Now().Add(span)
	held, grants := time.Duration(0), 0
	many(8, false, func(c client, _ int) {
		for time.Now().Before(end) {
			mutex := c.take("used")
			granted := time.Now()
			time.Sleep(10 * time.Millisecond)
			held += max(min(time.Since(granted), end.Sub(granted)), 0)
			grants++
			give(mutex)
			time.Sleep(20 * time.Millisecond)
		}
	})
	return 100 * held.Seconds() / span.Seconds(), grants
}

func memory(time.Duration) (float64, int) {
	c := connect(0)
	defer c.Close()
	heapAfter := func(pairs int) float64 {
		var all sync.WaitGroup
		for number := range 500 {
			all.Go(func() {
				for i := number; i < pairs; i += 500 {
					give(c.take(fmt.Sprint("once-", i)))
				}
			})
		}
		all.Wait()
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc) / 1024
	}
	warm := heapAfter(10_000)
	return heapAfter(1_000_000) - warm, 1_000_000
}

func main() {
	loads := map[string]func(time.Duration) (float64, int){
		"alone": alone, "background": alone, "pairs": pairs, "handoff": handoff, "use": use, "memory": memory,
	}
	for {
		var seconds float64
		if _, err := fmt.Scanln(&load, &seconds); err != nil {
			return
		}
		value, grants := loads[load](time.Duration(seconds * float64(time.Second)))
		fmt.Println(value, grants)
	}
}
