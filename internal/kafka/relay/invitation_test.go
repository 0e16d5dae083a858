package relay

import (
	"io"
	"testing"
	"time"
)

// Nothing pauses between the login, its response and the first messages, so each would overtake a
// receipt that only its own goroutine sends.
func TestFirstMessagesAfterLoginUseTheBucket(t *testing.T) {
	t.Parallel()
	const loginBytes = 10
	inZones(t, func(t *testing.T, z *zones) {
		c := linkClient(t, z.writers[0], z.writers[1])
		z.clients.Go(func() {
			c.owner.Authenticated()
			if err := c.owner.WriteResponse(testMessage(0, loginBytes), false); err != nil {
				t.Error(err)
			}
			if c.owner.sender.receiptDue.Load() {
				t.Error("the response to the login overtook the first receipt")
			}
			z.receive(firstMessage(c.owner, paysAlone), flow{sizes: []int{paysAlone}})
			if err := c.owner.WriteResponse(testMessage(0, paysAlone), true); err != nil {
				t.Error(err)
			}
		})
		z.receive(firstMessage(c.client, loginBytes), flow{sizes: []int{loginBytes}})
		request := testMessage(0, paysAlone)
		if _, err := request.WriteTo(c.client); err != nil {
			t.Error(err)
		}
		z.receive(firstMessage(c.client, paysAlone), flow{sizes: []int{paysAlone}})
		z.want(2, 2, 0)
		time.Sleep(time.Second) // for the last receipt
		_, _ = c.owner.Close(), c.client.Close()
		<-c.carried
	})
}

// firstMessage ends a connection's input after one test message.
func firstMessage(in io.Reader, size int) io.Reader {
	return io.LimitReader(in, int64(lengthOf(testMessage(0, size))))
}
