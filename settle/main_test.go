package settle

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/strandline/strandline/segment"
)

func TestMain(m *testing.M) {
	segment.KeepCoders(16) // under the race detector, a pool drops one in four
	goleak.VerifyTestMain(m)
}
