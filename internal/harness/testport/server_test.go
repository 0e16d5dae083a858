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
	if reserve(address) == nil {
		t.Errorf("%s was reserved twice", address)
	}
	const firstAssignedPort = 32768 // on Linux; macOS starts higher
	if address.Port >= firstAssignedPort {
		t.Errorf("the system can assign %s to another server", address)
	}
}
