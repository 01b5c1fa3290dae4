"""deploy.py APP REPOSITORY applies an app, deploys its branch main, and waits until that has ended.

README.md says how to generate the package starling.
"""
import os
import sys
import uuid

import starling


def main(app: str, git: str) -> int:
    config = starling.Configuration(host=os.environ["STARLING_ADDR"])
    config.access_token = os.environ.get("STARLING_TOKEN")

    with starling.ApiClient(config) as client:
        apps, deployments = starling.AppsApi(client), starling.DeploymentsApi(client)
        apps.apply_app(app, starling.AppInput(
            source=starling.SourceSpecInput(git=git),
            build=starling.BuildSpecInput(command=["chmod", "+x", "serve"], output="serve"),
            deploy=starling.DeploySpecInput(run=["./serve"]),
        ))
        deployment = deployments.submit(starling.SubmissionInput(app=app, ref="main"), idempotency_key=str(uuid.uuid4()))

        index = 0
        while not deployment.ended_at:
            deployment, _, headers = deployments.get_deployment_with_http_info(deployment.id, index=index)
            index = int(headers["X-Starling-Index"])

    for moment in deployment.timeline:
        print(moment.event)
    print(deployment.id, deployment.phase, deployment.reason)
    return 0 if deployment.phase == "succeeded" else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
