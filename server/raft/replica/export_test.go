package replica

var Steady = steady

const ClockGivesUp = clockGivesUp
