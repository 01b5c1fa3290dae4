// Package rules has one rule for each kind of mutant, and tests that leave gaps.
package rules

import (
	"strconv"
	"time"
)

func admits(age int, invited bool) bool { return age >= 18 && invited }

func expired(now, end time.Time) bool { return now.After(end) }

func pages(items int) int { return min(items+1, 10) }

func options(network bool) (args []string) {
	if !network {
		args = append(args, "--unshare-net")
	}
	return args
}

func digits(text string) (n int) {
	rest, err := strconv.Atoi(text)
	if err != nil {
		return 0
	}
	for ; rest != 0; n++ {
		rest /= 10
	}
	return n
}
