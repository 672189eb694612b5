// etcd_client does one thing again and again through etcd's own client, for Etcd.pm:
//
//	etcd_client MODE CLIENTS SECONDS ENDPOINT...
//
// MODE: set (a key of its own for each client), get (the same), lock (take and give back a lock of its own), queue (send a message and take one).
// Each client has a connection of its own, to the endpoints in turns.  Prints operations and the mean latency in ms.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	recipe "go.etcd.io/etcd/contrib/recipes"
)

func operation(mode string, number int, client *clientv3.Client) (func() error, error) {
	key := fmt.Sprintf("bench/%d", number)
	switch mode {
	case "set":
		return func() error {
			_, err := client.Put(context.Background(), key, "true")
			return err
		}, nil
	case "get":
		return func() error {
			_, err := client.Get(context.Background(), key)
			return err
		}, nil
	case "lock":
		session, err := concurrency.NewSession(client, concurrency.WithTTL(30))
		if err != nil {
			return nil, err
		}
		mutex := concurrency.NewMutex(session, "lock/"+key)
		return func() error {
			if err := mutex.Lock(context.Background()); err != nil {
				return err
			}
			return mutex.Unlock(context.Background())
		}, nil
	case "queue":
		queue := recipe.NewQueue(client, "queue")
		return func() error {
			if err := queue.Enqueue("1"); err != nil {
				return err
			}
			_, err := queue.Dequeue()
			return err
		}, nil
	}
	return nil, fmt.Errorf("unknown mode %q", mode)
}

func run(mode string, number int, endpoint string, begin <-chan time.Time) (int, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, DialTimeout: 10 * time.Second})
	if err != nil {
		return 0, err
	}
	defer client.Close()
	do, err := operation(mode, number, client)
	if err != nil {
		return 0, err
	}
	count := 0
	for end := <-begin; time.Now().Before(end); count++ {
		if err := do(); err != nil {
			return count, err
		}
	}
	return count, nil
}

func main() {
	if len(os.Args) < 5 {
		log.Fatal("usage: etcd_client MODE CLIENTS SECONDS ENDPOINT...")
	}
	mode, endpoints := os.Args[1], os.Args[4:]
	clients, _ := strconv.Atoi(os.Args[2])
	seconds, _ := strconv.Atoi(os.Args[3])
	begin := make(chan time.Time, clients)
	counts := make([]int, clients)
	ends := make([]time.Time, clients)
	var group sync.WaitGroup
	for i := 0; i < clients; i++ {
		group.Add(1)
		go func(i int) {
			defer group.Done()
			count, err := run(mode, i, endpoints[i%len(endpoints)], begin)
			if err != nil {
				log.Fatal(err)
			}
			counts[i], ends[i] = count, time.Now()
		}(i)
	}
	time.Sleep(time.Second) // until all are connected
	start := time.Now()
	end := start.Add(time.Duration(seconds) * time.Second)
	for i := 0; i < clients; i++ {
		begin <- end
	}
	group.Wait()
	total, spent := 0, 0.0
	for i, count := range counts {
		total += count
		spent += ends[i].Sub(start).Seconds()
	}
	fmt.Printf("%d %.3f\n", total, spent*1000/float64(total))
}
