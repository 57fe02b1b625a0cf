package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

const timeout = 60 * time.Second

// A socket blocks in the kernel. Go's poller would add system calls and wake-ups to each request.
type socket struct {
	net.Conn // Closed; only its addresses are used.
	file     *os.File
	fd       int
}

func blocking(conn net.Conn) *socket {
	file := must(conn.(*net.TCPConn).File())
	// The poller knows `conn` and `file`, but not a duplicate.
	fd := must(syscall.Dup(int(file.Fd())))
	check(conn.Close())
	check(file.Close())
	check(syscall.SetNonblock(fd, false))
	limit := syscall.NsecToTimeval(timeout.Nanoseconds())
	check(syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &limit))
	check(syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_SNDTIMEO, &limit))
	return &socket{conn, os.NewFile(uintptr(fd), conn.RemoteAddr().String()), fd}
}

func (s *socket) Read(buffer []byte) (int, error)  { return s.file.Read(buffer) }
func (s *socket) Write(buffer []byte) (int, error) { return s.file.Write(buffer) }
func (s *socket) Close() error                     { return s.file.Close() }

// Gives recvfrom a length. With MSG_TRUNC nothing is written to it.
var untouched = make([]byte, 1<<20)

// discard drops received bytes without copying them.
func (s *socket) discard(count int) {
	s.transfer(count, func(left int) (int, error) {
		done, _, err := syscall.Recvfrom(s.fd, untouched[:min(left, len(untouched))], syscall.MSG_TRUNC|syscall.MSG_WAITALL)
		return done, err
	})
}

func (s *socket) sendFile(file *os.File, offset int64, count int) {
	s.transfer(count, func(left int) (int, error) { return syscall.Sendfile(s.fd, int(file.Fd()), &offset, left) })
}

func (s *socket) transfer(left int, call func(left int) (int, error)) {
	for left > 0 {
		done, err := call(left)
		if err == nil && done == 0 {
			err = io.ErrUnexpectedEOF
		}
		if err == nil {
			left -= done
		} else if err != syscall.EINTR {
			check(fmt.Errorf("%v: %w", s.RemoteAddr(), err))
		}
	}
}
