// Command kfake serves franz-go's fake Kafka cluster on the given loopback ports. ../kfake.toml starts it.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	var ports []int
	settings := map[string]string{}
	data := flag.String("data", "", "the directory of its logs")
	flag.Func("port", "a broker's port; repeat it for each broker", func(text string) error {
		port, err := strconv.Atoi(text)
		ports = append(ports, port)
		return err
	})
	flag.Func("set", "a broker setting, KEY=VALUE; repeatable", func(text string) error {
		key, value, found := strings.Cut(text, "=")
		if !found {
			return fmt.Errorf("found %q, expected KEY=VALUE", text)
		}
		settings[key] = value
		return nil
	})
	flag.Parse()

	options := []kfake.Opt{
		kfake.Ports(ports...),
		kfake.DataDir(*data),
		kfake.SyncWrites(),
		kfake.BrokerConfigs(settings),
		kfake.WithLogger(kfake.BasicLogger(os.Stderr, kfake.LogLevelInfo)),
	}
	if settings["auto.create.topics.enable"] == "true" {
		options = append(options, kfake.AllowAutoTopicCreation())
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	cluster, err := kfake.NewCluster(options...)
	if err != nil {
		log.Fatal(err)
	}
	<-stop
	cluster.Close()
}
