package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

const (
	// MaxReplicas bounds a partition's part of a metadata response.
	MaxReplicas = 32
	// FactorSetting names the replication factor among the configs of HTTP requests and commands.
	FactorSetting = "replication.factor"
)

// ErrReplicas refuses a replication factor.
var ErrReplicas = errors.New("invalid replication factor")

// Factors are the replication factors of a topic's partitions, of which the last also applies to all later
// ones. They have no effect on storage, but a topic manager may delete a topic whose factor does not read back.
type Factors []int16

// Of returns a partition's factor, which is 1 if none was set.
func (f Factors) Of(partition int32) int {
	if len(f) == 0 {
		return 1
	}
	return min(max(int(f[min(int(partition), len(f)-1)]), 1), MaxReplicas)
}

// shortest returns the stored form.
func (f Factors) shortest() Factors {
	for len(f) > 1 && f[len(f)-1] == f[len(f)-2] {
		f = f[:len(f)-1]
	}
	if len(f) == 1 && f[0] <= 1 {
		return nil
	}
	return f
}

func checkFactor(n int) error {
	if n < 1 || n > MaxReplicas {
		return fmt.Errorf("%w: %d; use 1 to %d", ErrReplicas, n, MaxReplicas)
	}
	return nil
}

// ParseFactor reads the value of FactorSetting.
func ParseFactor(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || checkFactor(n) != nil {
		return 0, fmt.Errorf("%w: %s=%.64s: use 1 to %d", ErrTopicConfig, FactorSetting, text, MaxReplicas)
	}
	return n, nil
}

// Reassignment sets the replication factors of some partitions of a topic.
type Reassignment struct {
	Name    string
	Factors map[int32]int // by partition
	// Fixed refuses any factor but the current one.
	Fixed bool
}

// Reassign completes at once, because no data moves. It returns the errors of the partitions that it
// left unchanged, or one error for the topic.
func (s *Session) Reassign(ctx context.Context, r Reassignment) (refused map[int32]error, _ error) {
	if _, err := s.authorizeTopic(ctx, r.Name, toReassign); err != nil {
		return nil, err
	}
	rec, err := s.Definition(ctx, r.Name)
	if err != nil {
		return nil, err
	}
	before := rec.Factors
	if refused = r.apply(&rec); slices.Equal(before, rec.Factors) { // a balancer moves replicas all the time
		return refused, s.resumeJournal(ctx, r.Name)
	}
	detail := fmt.Sprintf("replication factor set to %v", slices.Compact(slices.Sorted(maps.Values(r.Factors))))
	err = s.changeTopic(ctx, r.Name, detail, topicUpdate{apply: func(rec *Definition) error {
		refused = r.apply(rec)
		return nil
	}})
	return refused, err
}

func (r Reassignment) apply(rec *Definition) (refused map[int32]error) {
	refused = map[int32]error{}
	factors := make(Factors, rec.Partitions)
	for i := range rec.Partitions {
		factors[i] = int16(rec.Factors.Of(i))
	}
	for index, factor := range r.Factors {
		if err := r.check(rec, index, factor); err != nil {
			refused[index] = err
			continue
		}
		factors[index] = int16(factor)
	}
	rec.Factors = factors.shortest()
	return refused
}

func (r Reassignment) check(rec *Definition, index int32, factor int) error {
	if err := rec.CheckPartition(Partition{r.Name, index}); err != nil {
		return err
	}
	if current := rec.Factors.Of(index); r.Fixed && factor != current {
		return fmt.Errorf("%w: the request would change it from %d to %d; allow that, or keep the number of replicas", ErrReplicas, current, factor)
	}
	return checkFactor(factor)
}

// splitFactor separates FactorSetting from the configs. The factor is 0 if they do not name it.
func splitFactor(settings map[string]*string) (configs map[string]*string, factor int, err error) {
	text, named := settings[FactorSetting]
	if !named {
		return settings, 0, nil
	}
	configs = maps.Clone(settings)
	delete(configs, FactorSetting)
	if text == nil {
		return configs, 1, nil
	}
	factor, err = ParseFactor(*text)
	return configs, factor, err
}

func (s *Session) setFactor(ctx context.Context, name string, factor int) error {
	return s.changeTopic(ctx, name, fmt.Sprintf("replication factor set to %d", factor), topicUpdate{apply: func(rec *Definition) error {
		rec.Factors = Factors{int16(factor)}.shortest()
		return nil
	}})
}
