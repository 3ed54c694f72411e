// Appends numbers to a list with the defaults of go-redis.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS_HOST") + ":" + os.Getenv("REDIS_PORT")})
	for number := 0; ; number++ {
		if err := client.RPush(context.Background(), "log", number).Err(); err != nil {
			fmt.Println(number, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
