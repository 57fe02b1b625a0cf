package main

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

type figures map[string]float64

// A meter counts the work of a run, and says when the run is over.
type meter struct {
	began                time.Time
	clientCPU, serverCPU float64
	records, bytes       atomic.Int64
}

func startMeter() *meter {
	return &meter{serverCPU: serverCPU(), clientCPU: ownCPU(syscall.RUSAGE_SELF), began: time.Now()}
}

func (m *meter) add(records, bytes int) {
	m.records.Add(int64(records))
	m.bytes.Add(int64(bytes))
}

func (m *meter) isOver(at time.Time) bool {
	return at.Sub(m.began).Seconds() >= *seconds || *megabytes > 0 && m.bytes.Load() >= int64(*megabytes)*1e6
}

// figures gives the rates up to `end`, and the CPU time up to now.
func (m *meter) figures(end time.Time) figures {
	took, records, megabytes := end.Sub(m.began).Seconds(), float64(m.records.Load()), float64(m.bytes.Load())/1e6
	found := figures{"seconds": took, "records": records, "megabytes": megabytes, "records_per_s": records / took, "megabytes_per_s": megabytes / took}
	found["client_cpu_s"] = ownCPU(syscall.RUSAGE_SELF) - m.clientCPU
	if *pids != "" {
		found["server_cpu_s"] = serverCPU() - m.serverCPU
	}
	return found
}

func ownCPU(who int) float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(who, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func serverCPU() float64 {
	const ticksPerSecond = 100
	ticks := 0
	for _, pid := range strings.Fields(strings.ReplaceAll(*pids, ",", " ")) {
		stat := must(os.ReadFile("/proc/" + pid + "/stat"))
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		ticks += must(strconv.Atoi(fields[11])) + must(strconv.Atoi(fields[12]))
	}
	return float64(ticks) / ticksPerSecond
}
