// SPDX-License-Identifier: Apache-2.0

// Takes redsync's locks on the server HOST:PORT, as ../README.md describes.
package main

import (
	"fmt"
	"os"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

func main() {
	locks := redsync.New(goredis.NewPool(redis.NewClient(&redis.Options{Addr: os.Args[1]})))
	mutexes := map[string]*redsync.Mutex{}
	for {
		var operation, kind, key string
		if _, err := fmt.Scanln(&operation, &kind, &key); err != nil {
			return
		}
		if mutexes[key] == nil {
			mutexes[key] = locks.NewMutex(key, redsync.WithExpiry(time.Minute), redsync.WithTries(200))
		}
		switch mutex := mutexes[key]; operation {
		case "try":
			fmt.Println(mutex.TryLock() == nil)
		case "wait":
			fmt.Println(mutex.Lock() == nil)
		default:
			released, _ := mutex.Unlock()
			fmt.Println(released)
		}
	}
}
