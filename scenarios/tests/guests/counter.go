// Four goroutines count for a minute over plain sockets, and make garbage for the collector.
package main

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"sync"
	"time"
)

var (
	lock    sync.Mutex
	order   string
	garbage []byte
)

func count(number int, end time.Time) error {
	connection, err := net.DialTimeout("tcp", os.Getenv("REDIS_HOST")+":6379", time.Second)
	if err != nil {
		return err
	}
	defer connection.Close()
	for replies, pause := bufio.NewReader(connection), []byte{0}; time.Now().Before(end); rand.Read(pause) {
		connection.SetDeadline(time.Now().Add(time.Second))
		fmt.Fprint(connection, "INCR count\r\n")
		reply, err := replies.ReadString('\n')
		if err != nil {
			return err
		}
		lock.Lock()
		order, garbage = order+fmt.Sprint(number, reply), make([]byte, 200000)
		lock.Unlock()
		time.Sleep(time.Duration(pause[0]) * 2 * time.Millisecond)
	}
	return nil
}

func main() {
	var all sync.WaitGroup
	end := time.Now().Add(time.Minute)
	// The order of a map is random.
	for number := range map[int]bool{0: true, 1: true, 2: true, 3: true} {
		all.Add(1)
		go func(number int) {
			defer all.Done()
			for count(number, end) != nil && time.Now().Before(end) {
				time.Sleep(100 * time.Millisecond)
			}
		}(number)
	}
	all.Wait()
	fmt.Println(len(order), crc32.ChecksumIEEE([]byte(order)))
}
