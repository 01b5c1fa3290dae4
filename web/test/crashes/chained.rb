# Fails deep in the stack, and wraps the error.
def read(depth) = depth.zero? ? {}.fetch(:currency) : parse(depth - 1)
def parse(depth) = read(depth)
begin
  read(20)
rescue KeyError
  raise ArgumentError, 'the settings are incomplete'
end
