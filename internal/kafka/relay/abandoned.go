package relay

import (
	"net"
	"time"
)

// Transactions reject a delayed request by the age of its connection, which the owner records when it
// is greeted. A frozen entry greets late. By then a client that sends requests without a handshake may
// have repeated them through another entry, and the abandoned connection would count as the newer one.
const (
	// lateSetup is longer than a healthy entry takes. Until then, a client that has closed may just use acks=0.
	lateSetup = time.Second
	// maxSetup is below the default request timeouts of clients, whose close can be stuck after a large request.
	maxSetup = 8 * time.Second
)

// Abandoned reports whether a client may have replaced its connection, whose requests must then be
// dropped. Call it after Route, and before sending anything to the client.
func Abandoned(client net.Conn, accepted time.Time) bool {
	age, closed := setupState(client)
	age = max(age, time.Since(accepted))
	return age >= maxSetup || closed && age >= lateSetup
}
