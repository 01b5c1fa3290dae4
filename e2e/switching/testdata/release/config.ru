# Answers with the name of the release. A POST takes 50 ms.
release = ENV.fetch("RELEASE")
run(lambda do |env|
  sleep 0.05 if env["REQUEST_METHOD"] == "POST"
  [release == "bad" ? 500 : 200, { "content-length" => release.size.to_s }, [release]]
end)
