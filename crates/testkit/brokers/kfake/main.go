// A cluster of one broker of franz-go's kfake, which shares no code with Apache Kafka.
//
// It listens on 127.0.0.1, and runs until it is killed. What it has acknowledged is in its directory, so it can be started again.
package main

import (
	"flag"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	id := flag.String("cluster-id", "kfake", "the id of the cluster")
	port := flag.Int("port", 9092, "the port of the broker")
	data := flag.String("data", "", "the directory of its logs; without one they are in memory")
	flag.Parse()

	_, err := kfake.NewCluster(
		kfake.ClusterID(*id),
		kfake.Ports(*port),
		kfake.DataDir(*data),
		kfake.SyncWrites(),
		kfake.WithLogger(kfake.BasicLogger(os.Stderr, kfake.LogLevelWarn)),
	)
	if err != nil {
		log.Fatal(err)
	}
	select {}
}
