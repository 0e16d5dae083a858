//go:build unix

package main

import (
	"cmp"
	"slices"
)

// pairsPerRatio is how often a read and its baseline run.
const pairsPerRatio = 5

// costPair is some work and its baseline.
type costPair struct{ ours, baseline *cost }

func (p costPair) ratio() float64 { return p.baseline.wall / p.ours.wall }

// medianPair alternates some work with its baseline. It returns the pair with the median ratio,
// and the highest peak of all runs of the work.
func medianPair(ours, baseline func() (*cost, error)) (_ costPair, err error) {
	pairs := make([]costPair, pairsPerRatio)
	var peak int64
	for i := range pairs {
		if pairs[i].baseline, err = baseline(); err != nil {
			return costPair{}, err
		}
		if pairs[i].ours, err = ours(); err != nil {
			return costPair{}, err
		}
		peak = max(peak, pairs[i].ours.peak)
	}
	slices.SortFunc(pairs, func(a, b costPair) int { return cmp.Compare(a.ratio(), b.ratio()) })
	middle := pairs[pairsPerRatio/2]
	middle.ours.peak = peak
	return middle, nil
}
