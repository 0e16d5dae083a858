package testport

import (
	"net"
	"net/http"
	"testing"
)

func TestNobodyGetsThePortOfAStoppedServer(t *testing.T) {
	server := NewServer(t, http.NotFoundHandler())
	address := server.Listener.Addr().(*net.TCPAddr)
	server.Close()
	if lock, err := net.ListenUDP("udp", &net.UDPAddr{IP: address.IP, Port: address.Port}); err == nil {
		_ = lock.Close() // the test has failed
		t.Errorf("%s can be reserved again", address)
	}
	const firstAssignedPort = 32768 // on Linux; macOS starts higher
	if address.Port >= firstAssignedPort {
		t.Errorf("the system can assign %s to another server", address)
	}
}
