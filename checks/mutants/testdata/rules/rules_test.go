package rules

import (
	"slices"
	"testing"
	"time"
)

func TestRules(t *testing.T) {
	if !admits(30, true) || admits(17, true) || !expired(time.Unix(2, 0), time.Unix(1, 0)) || expired(time.Unix(1, 0), time.Unix(1, 0)) {
		t.Error("admits or expired")
	}
	if options(true); pages(3) != 4 || !slices.Equal(options(false), []string{"--unshare-net"}) {
		t.Error("pages or options")
	}
}

func TestDigits(t *testing.T) {
	if digits("123") != 3 {
		t.Error("digits")
	}
}
