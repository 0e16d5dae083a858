package backup_test

import (
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestMain(m *testing.M) {
	segment.KeepCoders(32)
	m.Run()
}
