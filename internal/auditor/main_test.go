package auditor_test

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/tuning"
	"github.com/strandline/strandline/segment"
)

func TestMain(m *testing.M) {
	segment.KeepCoders(64) // a coder that is created in a synctest bubble fails outside it
	tuning.Tests{M: m}.Run()
}
