package secrets

var MayRead = mayRead
var RetryableIfOtherKey = retryableIfOtherKey
