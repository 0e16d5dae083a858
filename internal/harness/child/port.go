package child

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Reserved ports lie below the range from which Linux and macOS assign ports themselves.
const firstPort, portCount = 20000, 12000

// reservations keeps the sockets of ReserveAddress from being garbage collected.
var reservations sync.Map

// ReserveAddress returns a loopback TCP address for a server that starts later or restarts.
// No other caller, in any process, gets it until this process exits: the UDP port of the same
// number is held as a lock.
func ReserveAddress() (*net.TCPAddr, error) { return ReserveRange(1) }

// ReserveRange reserves n consecutive ports in the same way, and returns the first.
func ReserveRange(n int) (address *net.TCPAddr, err error) {
	for range 100 {
		address = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: firstPort + rand.IntN(portCount-n+1)}
		err = reserve(address)
		for i := 1; i < n && err == nil; i++ {
			err = reserve(&net.TCPAddr{IP: address.IP, Port: address.Port + i})
		}
		if err == nil {
			return address, nil
		}
	}
	return nil, fmt.Errorf("looking for a free port: %w", err)
}

func reserve(address *net.TCPAddr) error {
	lock, err := net.ListenUDP("udp", &net.UDPAddr{IP: address.IP, Port: address.Port})
	if err != nil {
		return err
	}
	trial, err := net.ListenTCP("tcp", address)
	if err != nil {
		return errors.Join(err, lock.Close())
	}
	reservations.Store(address.Port, lock)
	return trial.Close()
}
