package status

const CountsFor = countsFor
