// Compares the verdicts of our linearizability search with Porcupine's. `.ci/porcupine` runs it.
package main

import (
	"encoding/json"
	"log"
	"math"
	"os"

	"github.com/anishathalye/porcupine"
)

type line struct {
	Op, Client, Outcome, Error, Data string
	Start, End                       int64
	Version                          *int
	Stat                             *struct{ Version int }
}

type znode struct {
	exists  bool
	data    string
	version int
}

func step(state, input, _ any) (bool, any) {
	now, it, failure := state.(znode), input.(line), ""
	switch {
	case it.Op == "create" && now.exists:
		failure = "NodeExists"
	case it.Op == "create":
		now = znode{true, it.Data, 0}
	case !now.exists:
		failure = "NoNode"
	case it.Version != nil && *it.Version != now.version:
		failure = "BadVersion"
	case it.Op == "delete":
		now = znode{}
	case it.Op == "set-data":
		now = znode{true, it.Data, now.version + 1}
	case it.Data != now.data:
		return false, now
	}
	return it.Outcome == "unknown" || it.Error == failure && (it.Stat == nil || it.Stat.Version == now.version), now
}

func main() {
	model := porcupine.Model{Init: func() any { return znode{} }, Step: step}
	verdicts := map[bool]int{}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var history struct {
			Seed         int
			Linearizable bool
			Lines        []line
		}
		if err := input.Decode(&history); err != nil {
			log.Fatal(err)
		}
		var operations []porcupine.Operation
		syncs := map[string]int64{}
		for _, it := range history.Lines {
			switch {
			case it.Op == "sync":
				syncs[it.Client] = it.Start
				continue
			case it.Op == "get-data":
				it.Start = syncs[it.Client]
			case it.Outcome == "unknown":
				it.End = math.MaxInt64
			}
			operations = append(operations, porcupine.Operation{Input: it, Call: it.Start, Return: it.End})
		}
		if porcupine.CheckOperations(model, operations) != history.Linearizable {
			log.Fatalf("seed %d: our search says linearizable=%t, and Porcupine does not", history.Seed, history.Linearizable)
		}
		verdicts[history.Linearizable]++
	}
	if verdicts[true] < 100 || verdicts[false] < 100 {
		log.Fatalf("found the verdicts %v, expected at least 100 of each", verdicts)
	}
	log.Printf("Porcupine agrees on %d linearizable histories and %d others", verdicts[true], verdicts[false])
}
