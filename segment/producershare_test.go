package segment

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/internal/streams/namespace"
)

func TestBusyNamespaceLeavesOthersTheirShare(t *testing.T) {
	t.Parallel()
	quiet, busy := namespace.ForPrefixes([]string{"quiet/"}), namespace.ForPrefixes([]string{"busy/"})
	table := NewProducers(nil)
	add := func(namespace string, n int) {
		for i := range n {
			ApplyProducer(table, Producer{ID: fmt.Sprint(namespace, i), First: 1, Last: 1})
		}
	}
	add(quiet, 1)
	add("", MaxProducers)
	table = NewProducers(table.List()) // as after a restart
	add(busy, 3*MaxProducers)
	kept := map[string]int{}
	for _, p := range table.List() {
		own, _ := namespace.Split(p.ID)
		kept[own]++
	}
	const share = MaxProducers / 2 / 3
	_, newest := table.Get(fmt.Sprint(MaxProducers - share))
	if !newest || kept[quiet] != 1 || kept[""] != share || kept[busy] != MaxProducers-share-1 {
		t.Errorf("kept %v; the newest without a namespace: %v", kept, newest)
	}
}
