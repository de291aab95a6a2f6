// SPDX-License-Identifier: Apache-2.0

// The shop in Go. It limits each wait with a context's deadline.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"holdfast.example/holdfast"
)

type shop struct {
	locks    *holdfast.Client
	database *pgxpool.Pool
}

// claim returns the status of the response.
func (s shop) claim(ctx context.Context, name string, limit int, options ...holdfast.Option) int {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	lock, err := s.locks.Acquire(ctx, name, options...)
	switch {
	case errors.Is(err, holdfast.ErrUnavailable):
		return http.StatusServiceUnavailable
	case errors.Is(err, holdfast.ErrBusy), errors.Is(err, context.DeadlineExceeded):
		return http.StatusTooManyRequests
	case err != nil:
		log.Print(err)
		return http.StatusInternalServerError
	}
	status, err := s.record(lock.Context(), name, limit)
	if err := errors.Join(err, lock.Release()); err != nil {
		log.Print(err)
		return http.StatusInternalServerError
	}
	return status
}

func (s shop) record(ctx context.Context, name string, limit int) (int, error) {
	var count int
	if err := s.database.QueryRow(ctx, "SELECT count(*) FROM claims WHERE name = $1", name).Scan(&count); err != nil || count >= limit {
		return http.StatusConflict, err
	}
	_, err := s.database.Exec(ctx, "INSERT INTO claims VALUES ($1)", name)
	return http.StatusCreated, err
}

func main() {
	locks, err := holdfast.New(holdfast.Config{})
	if err != nil {
		log.Fatal(err)
	}
	database, err := pgxpool.New(context.Background(), "postgres://holdfast@127.0.0.1:"+os.Getenv("DATABASE_PORT")+"/postgres")
	if err != nil {
		log.Fatal(err)
	}
	s := shop{locks, database}
	go func() {
		for range time.Tick(300 * time.Millisecond) {
			s.claim(context.Background(), fmt.Sprint("report:", time.Now().Unix()), 1, holdfast.WithWait(0))
		}
	}()
	http.HandleFunc("GET /ready", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("POST /orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(s.claim(r.Context(), "order:"+r.PathValue("id"), 1))
	})
	http.HandleFunc("POST /stock", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(s.claim(r.Context(), "stock", 500))
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
