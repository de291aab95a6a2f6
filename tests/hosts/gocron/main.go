// SPDX-License-Identifier: Apache-2.0

// Command gocron is the gocron host of ../README.md. Scheduled jobs do the work of the requests.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/go-co-op/gocron/v2"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfastgocron"
)

const key = "counter"

var direct = &http.Client{Transport: &http.Transport{}, Timeout: 90 * time.Second}

func increment(token int64) error {
	url := os.Getenv("COUNTER_URL")
	response, err := direct.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, readErr := io.ReadAll(response.Body)
	value, err := strconv.Atoi(string(text))
	if err := errors.Join(readErr, err); err != nil {
		return err
	}
	written, err := direct.Post(fmt.Sprintf("%s?value=%d&token=%d", url, value+1, token), "", nil)
	if err != nil {
		return err
	}
	return written.Body.Close()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// withLocker runs one job that serves a request on each tick. A request that it does not reach in
// time takes the same key itself, because the tests need waiters.
func withLocker(client *holdfast.Client) (serve, shutdown func() error) {
	requests := make(chan chan error)
	locker := holdfastgocron.NewLocker(client, 0)
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
	check(err)
	_, err = scheduler.NewJob(gocron.DurationJob(20*time.Millisecond), gocron.NewTask(func() {
		select {
		case result := <-requests:
			result <- increment(locker.Held(key).Token())
		default:
		}
	}), gocron.WithName(key))
	check(err)
	scheduler.Start()
	return func() error {
		result := make(chan error)
		select {
		case requests <- result:
			return <-result
		case <-time.After(2 * time.Second):
			return client.WithLock(context.Background(), key, func(_ context.Context, lock *holdfast.Lock) error {
				return increment(lock.Token())
			}, holdfast.WithWait(time.Minute))
		}
	}, scheduler.Shutdown
}

// withElector gives each request its own scheduler and candidate, so that the leader changes all the time.
func withElector(client *holdfast.Client) (serve, shutdown func() error) {
	return func() error {
		elector := holdfastgocron.NewElector(client, key, rand.Text())
		defer elector.Close()
		scheduler, err := gocron.NewScheduler(gocron.WithDistributedElector(elector))
		check(err)
		defer scheduler.Shutdown()
		result := make(chan error, 1)
		_, err = scheduler.NewJob(gocron.DurationJob(10*time.Millisecond), gocron.NewTask(sync.OnceFunc(func() {
			if term := elector.Held(); term != nil {
				result <- increment(term.Token())
			} else {
				result <- errors.New("the job ran without the leadership")
			}
		})))
		check(err)
		scheduler.Start()
		return <-result
	}, func() error { return nil }
}

func main() {
	client, err := holdfast.New(holdfast.Config{})
	check(err)
	variant := withLocker
	if os.Args[1] == "elector" {
		variant = withElector
	}
	serve, shutdown := variant(client)
	http.HandleFunc("GET /ready", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("POST /increment", func(w http.ResponseWriter, _ *http.Request) {
		if err := serve(); err != nil {
			log.Print(err)
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	server := &http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT")}
	go func() {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()
	<-terminated.Done()
	// The least favourable order: the client is closed while jobs run.
	check(client.Close())
	limit, cancel := context.WithTimeout(context.Background(), 8*time.Second)
	defer cancel()
	_ = server.Shutdown(limit) // a request whose candidate will never lead does not end
	check(shutdown())
}
