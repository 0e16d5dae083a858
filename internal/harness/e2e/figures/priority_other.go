//go:build unix && !linux

package main

import "errors"

func lowerPriority(int) error { return errors.New("this workload needs Linux") }
