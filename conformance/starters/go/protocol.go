// Highwater's adapter protocol: one JSON request a line on standard input, one answer a line on standard output.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"runtime/debug"
)

// Request has the fields of all acts.
type Request struct {
	ID       uint64
	Do       string
	Quorum   []string
	Node     string
	Value    string
	Message  uint64
	From, To string
	WithinMs int64 `json:"within-ms"`
}

// Fault is an error answer. Its kind is "refused", "in-doubt" or "unsupported".
type Fault struct {
	Kind    string `json:"kind"`
	Message string `json:"message"`
}

func refused(message string) *Fault { return &Fault{"refused", message} }

// guarded reports a panic of the adapter or the library. The next "build" starts afresh.
func guarded(handle func(Request) (any, *Fault), request Request) (result any, fault *Fault) {
	defer func() {
		if cause := recover(); cause != nil {
			debug.PrintStack()
			fault = &Fault{"broken", fmt.Sprint("panic: ", cause)}
		}
	}()
	return handle(request)
}

// serve answers requests until the suite says goodbye.
func serve(name string, capabilities []string, handle func(Request) (any, *Fault)) {
	requests, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	// From here on, what the library prints goes to standard error, where it cannot break the protocol.
	os.Stdout = os.Stderr
	for {
		var request Request
		if err := requests.Decode(&request); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		answer := map[string]any{"id": request.ID}
		switch request.Do {
		case "hello":
			answer["ok"] = map[string]any{"version": 1, "name": name, "capabilities": capabilities}
		case "bye":
			answer["ok"] = nil
		default:
			if result, fault := guarded(handle, request); fault != nil {
				answer["error"] = fault
			} else {
				answer["ok"] = result
			}
		}
		if err := answers.Encode(answer); err != nil {
			log.Fatal(err)
		}
		if request.Do == "bye" {
			return
		}
	}
}
