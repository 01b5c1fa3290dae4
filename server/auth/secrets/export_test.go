package secrets

var MayRead = mayRead
var RetryableIfOtherKey = retryableIfOtherKey
var Replaced = replaced
