package client

import "github.com/strandline/strandline/segment"

// proxyBodyBytes is the default limit of common proxies for a request body.
const proxyBodyBytes = 1 << 20

// A server accepts at most 262,144 rows in an append, in a 32 MiB body and a 16 MiB frame. Rows
// whose costs add up to maxBatchCost or less meet all three limits, however they are encoded.
const (
	rowOverhead  = 64
	maxBatchCost = segment.MaxFrameBytes - 1<<20
)
