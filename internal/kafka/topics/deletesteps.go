package topics

import (
	"cmp"
	"slices"
)

// fallible is a topic or a partition in a batch whose members take each step together, but fail separately.
type fallible interface {
	failure() *error
}

func (d *deletionProgress) failure() *error { return &d.err }

func (d *partitionDelete) failure() *error { return &d.Err }

// where returns the members that match, whether or not they have failed.
func where[S ~[]T, T any](all S, matches func(T) bool) S {
	return slices.DeleteFunc(slices.Clone(all), func(member T) bool { return !matches(member) })
}

// active returns the members without an error.
func active[S ~[]T, T fallible](all S) S {
	return where(all, func(member T) bool { return *member.failure() == nil })
}

// failAll gives an error, unless it is nil, to the members that have none.
func failAll[T fallible](all []T, err error) {
	for _, member := range all {
		*member.failure() = cmp.Or(*member.failure(), err)
	}
}

func (d *topicDeletion) topicName() string { return d.name }

func namesOf[T interface{ topicName() string }](all []T) []string {
	names := make([]string, len(all))
	for i, d := range all {
		names[i] = d.topicName()
	}
	return names
}
