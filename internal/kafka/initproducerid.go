package kafka

import (
	"context"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/access"
)

// errTransactions has the one code that every client treats as a fatal error of its transactional ID.
var errTransactions = refuse(codeTransactionalIDAuthorizationFailed, "transactions are not supported; remove transactional.id from the producer's settings")

// initProducerID stores nothing. A producer that asks for a higher epoch gets a new ID, as in Kafka.
func (c *call) initProducerID(_ context.Context, req *kmsg.InitProducerIDRequest) *kmsg.InitProducerIDResponse {
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if req.TransactionalID != nil && *req.TransactionalID != "" {
		resp.ErrorCode = errorCode(errTransactions)
		c.conn.server.warn("refused a Kafka producer", "from", c.clientHost, "error", errTransactions) // the response has no message
	} else if _, err := c.session.Rights(access.Append); err != nil {
		resp.ErrorCode = codeClusterAuthorizationFailed
	} else {
		resp.ProducerID, resp.ProducerEpoch = rand.Int64(), 0
	}
	return resp
}
