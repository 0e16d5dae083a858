package relay

import (
	"context"
	"net"
	"strconv"
)

// rangeAttempts limits the search for consecutive free ports.
const rangeAttempts = 100

// Listen opens the bootstrap port, followed by one port for each shard. Port 0 picks a free range.
func Listen(ctx context.Context, address string, shards int) ([]net.Listener, error) {
	_, port, _ := net.SplitHostPort(address) // listening reports an invalid address
	for attempt := 1; ; attempt++ {
		ports, err := listenRange(ctx, address, shards)
		if err == nil || port != "0" || attempt == rangeAttempts {
			return ports, err
		}
	}
}

func listenRange(ctx context.Context, address string, shards int) (ports []net.Listener, _ error) {
	host, _, _ := net.SplitHostPort(address)
	var lc net.ListenConfig
	for range 1 + shards {
		l, err := lc.Listen(ctx, "tcp", address)
		if err != nil {
			for _, open := range ports {
				_ = open.Close()
			}
			return nil, err
		}
		ports = append(ports, l)
		address = net.JoinHostPort(host, strconv.Itoa(l.Addr().(*net.TCPAddr).Port+1))
	}
	return ports, nil
}
