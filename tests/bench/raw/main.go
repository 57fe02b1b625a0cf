// A load generator for Kafka's protocol that does no work per record. See `usage`.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime"
)

const usage = `raw produce|consume|delete|copy [OPTION...]

  produce   creates the topic if it is missing, sends prepared batches, and waits until all replicas have them
  consume   each client fetches all that produce wrote, over and over; the batches must be of one size
  delete    deletes the topic
  copy      the limit, without a broker: a client streams batches to a leader, which writes a file and feeds two followers, which do too

A run ends after -seconds or -megabytes, whichever comes first, and prints a line of JSON. Any error or unexpected offset fails it.
Connecting, and a first batch to each partition, are not measured. The followers' catching up counts in replicated_records_per_s and in CPU time.

`

var (
	bootstrap    = flag.String("bootstrap", "", "HOST:PORT of a broker; of a list, the first is used")
	topic        = flag.String("topic", "perf", "the topic")
	partitions   = flag.Int("partitions", 1, "of a new topic; the brokers lead them in turn, from the lowest id")
	acks         = flag.String("acks", "all", "all or 1")
	clients      = flag.Int("clients", 1, "each has a connection to every leader")
	recordBytes  = flag.Int("record-bytes", 100, "of a record's value")
	batchBytes   = flag.Int("batch-bytes", 16384, "the most in a batch, which has at least one record")
	requestBytes = flag.Int("request-bytes", 1<<20, "a request has a batch for each of the leader's partitions, up to this size; 1 for one batch")
	inFlight     = flag.Int("in-flight", 5, "produce requests on a connection")
	seconds      = flag.Float64("seconds", 2, "stop after this time")
	megabytes    = flag.Int("megabytes", 0, "stop after this many million bytes (default: 500, but no limit for consume)")
	rate         = flag.Float64("rate", 0, "produce this many records a second, and measure latency from when each request was due")
	verify       = flag.Bool("verify", false, "consume: check every batch and its CRC, instead of the first and last header of each partition's response")
	trusted      = flag.String("tls", "", "use TLS, and trust the certificates in this PEM file")
	pids         = flag.String("pids", "", "PID,... of the servers, to report their CPU time")
	directory    = flag.String("directory", os.TempDir(), "copy: where the three files are")
	window       = flag.Bool("window", false, "copy: send -in-flight batches at a time, and wait until all three files have them")
)

func fail(format string, arguments ...any) {
	fmt.Fprintf(os.Stderr, "FAILED: "+format+"\n", arguments...)
	os.Exit(1)
}

func check(err error) {
	if err != nil {
		fail("%v", err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	flag.Usage = func() {
		fmt.Fprint(os.Stderr, usage)
		flag.PrintDefaults()
	}
	commands := map[string]func() figures{"produce": produce, "consume": consume, "delete": deleteTopic, "copy": copyToFiles}
	if len(os.Args) < 2 || commands[os.Args[1]] == nil {
		flag.Usage()
		os.Exit(2)
	}
	check(flag.CommandLine.Parse(os.Args[2:]))
	switch {
	case flag.NArg() > 0:
		fail("found %q, expected an option", flag.Arg(0))
	case *acks != "all" && *acks != "1":
		fail("-acks: found %q, expected all or 1", *acks)
	case min(*partitions, *clients, *recordBytes, *inFlight) < 1 || *seconds <= 0:
		fail("-partitions, -clients, -record-bytes, -in-flight and -seconds must be positive")
	case *megabytes < 0 || *rate < 0:
		fail("-megabytes and -rate must not be negative")
	case *bootstrap == "" && os.Args[1] != "copy":
		fail("-bootstrap HOST:PORT is missing")
	}
	if *megabytes == 0 && os.Args[1] != "consume" {
		*megabytes = 500
	}
	// With processors to spare, Go's scheduler leaves a goroutine alone while it blocks in a system call.
	runtime.GOMAXPROCS(min(*clients*6+4, 1024))
	check(json.NewEncoder(os.Stdout).Encode(commands[os.Args[1]]()))
}
