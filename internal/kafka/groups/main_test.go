package groups

import (
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestMain(m *testing.M) {
	segment.KeepCoders(16) // a coder that is created in a synctest bubble fails outside it
	m.Run()
}
