/* The optimized integrations. Their error names are the class names of version 1 of the AWS SDK for
 * Java. tutti itself serves states:startExecution, http:invoke and events:putEvents. */
#include "lib/aws/task.h"

const struct aws_integration aws_integrations[] = {
    {"apigateway", "apigateway", "invoke", "ApiGateway", "ApiGateway", "SdkClientException"},
    {"athena", "athena", "startQueryExecution stopQueryExecution getQueryExecution getQueryResults",
     "Athena", "AmazonAthena", "AmazonAthenaException"},
    {"batch", "batch", "submitJob", "Batch", "AWSBatch", "AWSBatchException"},
    {"bedrock", "bedrock", "invokeModel createModelCustomizationJob", "Bedrock", "AmazonBedrock",
     "AmazonBedrockException"},
    {"codebuild", "codebuild",
     "startBuild stopBuild batchDeleteBuilds batchGetReports startBuildBatch stopBuildBatch "
     "retryBuildBatch deleteBuildBatch",
     "CodeBuild", "AWSCodeBuild", "AWSCodeBuildException"},
    {"databrew", "databrew", "startJobRun", "DataBrew", "AWSGlueDataBrew",
     "AWSGlueDataBrewException"},
    {"dynamodb", "dynamodb", "getItem putItem updateItem deleteItem", "DynamoDB",
     "AmazonDynamoDBv2", "AmazonDynamoDBException"},
    {"ecs", "ecs", "runTask", "ECS", "AmazonECS", "AmazonECSException"},
    {"eks", "eks",
     "createCluster deleteCluster createNodegroup deleteNodegroup createFargateProfile "
     "deleteFargateProfile",
     "EKS", "AmazonEKS", "AmazonEKSException"},
    {"elasticmapreduce", "emr",
     "createCluster terminateCluster addStep cancelStep setClusterTerminationProtection", "EMR",
     "AmazonElasticMapReduce", "AmazonElasticMapReduceException"},
    {"emr-containers", "emrcontainers", "createVirtualCluster deleteVirtualCluster startJobRun",
     "EMRContainers", "AmazonEMRContainers", "AmazonEMRContainersException"},
    {"emr-serverless", "emrserverless",
     "createApplication startApplication stopApplication deleteApplication startJobRun "
     "cancelJobRun",
     "EMRServerless", "AWSEMRServerless", "AWSEMRServerlessException"},
    {"glue", "glue", "startJobRun", "Glue", "AWSGlue", "AWSGlueException"},
    {"lambda", "lambda", "invoke", "Lambda", "AWSLambda", "AWSLambdaException"},
    {"mediaconvert", "mediaconvert", "createJob", "MediaConvert", "AWSMediaConvert",
     "AWSMediaConvertException"},
    /* The resources of a distributed Map's ItemReader and ResultWriter. */
    {"s3", "s3", "getObject listObjectsV2 putObject", "S3", "Amazon S3", "AmazonS3Exception"},
    {"sagemaker", "sagemaker",
     "createEndpoint createEndpointConfig createHyperParameterTuningJob createLabelingJob "
     "createModel createProcessingJob createTrainingJob createTransformJob updateEndpoint",
     "SageMaker", "AmazonSageMaker", "AmazonSageMakerException"},
    {"sns", "sns", "publish", "SNS", "AmazonSNS", "AmazonSNSException"},
    {"sqs", "sqs", "sendMessage", "SQS", "AmazonSQS", "AmazonSQSException"},
    {.name = NULL},
};

#define REASON "'TaskCancelled"
#define SAGEMAKER_JOB(kind)                                                                        \
    {                                                                                              \
        "sagemaker:create" kind, .poll = "Describe" kind, .stop = "Stop" kind,                     \
                                 .poll_parameters = kind "Name=in." kind "Name",                   \
                                 .state = kind "Status", .succeeded = "Completed",                 \
                                 .failed = "Failed Stopped"                                        \
    }
#define APPLICATION(action, source, final)                                                         \
    {                                                                                              \
        "emr-serverless:" action,                                                                  \
            .poll = "GetApplication", .poll_parameters = "ApplicationId=" source ".ApplicationId", \
            .job = "Application", .state = "State", .succeeded = (final), .failed = "TERMINATED"   \
    }

const struct aws_action aws_actions[] = {
    {"athena:startQueryExecution", .poll = "GetQueryExecution",
     .poll_parameters = "QueryExecutionId=out.QueryExecutionId",
     .state = "QueryExecution.Status.State", .succeeded = "SUCCEEDED", .failed = "FAILED CANCELLED",
     .stop = "StopQueryExecution"},
    {"batch:submitJob", .poll = "DescribeJobs", .poll_parameters = "Jobs[]=out.JobId",
     .job = "Jobs.0", .state = "Status", .succeeded = "SUCCEEDED", .failed = "FAILED",
     .stop = "TerminateJob", .stop_parameters = "JobId=out.JobId Reason=" REASON},
    {"bedrock:createModelCustomizationJob", .poll = "GetModelCustomizationJob",
     .poll_parameters = "JobIdentifier=out.JobArn", .state = "Status", .succeeded = "Completed",
     .failed = "Failed Stopped", .stop = "StopModelCustomizationJob"},
    {"bedrock:invokeModel", .service = "bedrockruntime"},
    {"codebuild:startBuild", .poll = "BatchGetBuilds", .poll_parameters = "Ids[]=out.Build.Id",
     .job = "Builds.0", .wrapper = "Build", .state = "BuildStatus", .succeeded = "SUCCEEDED",
     .failed = "FAILED FAULT TIMED_OUT STOPPED", .stop = "StopBuild",
     .stop_parameters = "Id=out.Build.Id"},
    {"codebuild:startBuildBatch", .poll = "BatchGetBuildBatches",
     .poll_parameters = "Ids[]=out.BuildBatch.Id", .job = "BuildBatches.0", .wrapper = "BuildBatch",
     .state = "BuildBatchStatus", .succeeded = "SUCCEEDED",
     .failed = "FAILED FAULT TIMED_OUT STOPPED", .stop = "StopBuildBatch",
     .stop_parameters = "Id=out.BuildBatch.Id"},
    {"databrew:startJobRun", .poll = "DescribeJobRun",
     .poll_parameters = "Name=in.Name RunId=out.RunId", .state = "State", .succeeded = "SUCCEEDED",
     .failed = "FAILED STOPPED TIMEOUT", .stop = "StopJobRun"},
    {"ecs:runTask", .poll = "DescribeTasks",
     .poll_parameters = "Cluster=in.Cluster Tasks[]=out.Tasks.0.TaskArn", .job = "Tasks.0",
     .state = "LastStatus", .succeeded = "STOPPED", .failed = "DELETED", .stop = "StopTask",
     .stop_parameters = "Cluster=in.Cluster Task=out.Tasks.0.TaskArn Reason=" REASON},
    {"eks:createCluster", .poll = "DescribeCluster", .poll_parameters = "Name=in.Name",
     .state = "Cluster.Status", .succeeded = "ACTIVE", .failed = "FAILED DELETING"},
    {"eks:createFargateProfile", .poll = "DescribeFargateProfile",
     .poll_parameters = "ClusterName=in.ClusterName FargateProfileName=in.FargateProfileName",
     .state = "FargateProfile.Status", .succeeded = "ACTIVE", .failed = "CREATE_FAILED DELETING"},
    {"eks:createNodegroup", .poll = "DescribeNodegroup",
     .poll_parameters = "ClusterName=in.ClusterName NodegroupName=in.NodegroupName",
     .state = "Nodegroup.Status", .succeeded = "ACTIVE", .failed = "CREATE_FAILED DELETING"},
    {"elasticmapreduce:addStep", .operation = "AddJobFlowSteps",
     .parameters = "JobFlowId=in.ClusterId Steps[]=in.Step ExecutionRoleArn=in.ExecutionRoleArn",
     .result = "StepId=out.StepIds.0", .poll = "DescribeStep",
     .poll_parameters = "ClusterId=in.ClusterId StepId=out.StepIds.0", .state = "Step.Status.State",
     .succeeded = "COMPLETED", .failed = "CANCELLED FAILED INTERRUPTED", .stop = "CancelSteps",
     .stop_parameters = "ClusterId=in.ClusterId StepIds=out.StepIds"},
    {"elasticmapreduce:cancelStep", .operation = "CancelSteps",
     .parameters = "ClusterId=in.ClusterId StepIds[]=in.StepId"},
    {"elasticmapreduce:createCluster", .operation = "RunJobFlow",
     .result = "ClusterId=out.JobFlowId", .poll = "DescribeCluster",
     .poll_parameters = "ClusterId=out.JobFlowId", .state = "Cluster.Status.State",
     .succeeded = "WAITING RUNNING", .failed = "TERMINATED TERMINATED_WITH_ERRORS",
     .stop = "TerminateJobFlows", .stop_parameters = "JobFlowIds[]=out.JobFlowId"},
    {"elasticmapreduce:setClusterTerminationProtection", .operation = "SetTerminationProtection",
     .parameters = "JobFlowIds[]=in.ClusterId TerminationProtected=in.TerminationProtected"},
    {"elasticmapreduce:terminateCluster", .operation = "TerminateJobFlows",
     .parameters = "JobFlowIds[]=in.ClusterId", .poll = "DescribeCluster",
     .poll_parameters = "ClusterId=in.ClusterId", .state = "Cluster.Status.State",
     .succeeded = "TERMINATED TERMINATED_WITH_ERRORS", .failed = ""},
    {"emr-containers:startJobRun", .poll = "DescribeJobRun",
     .poll_parameters = "Id=out.Id VirtualClusterId=in.VirtualClusterId", .job = "JobRun",
     .state = "State", .succeeded = "COMPLETED", .failed = "FAILED CANCELLED",
     .stop = "CancelJobRun"},
    APPLICATION("createApplication", "out", "CREATED STARTED"),
    APPLICATION("startApplication", "in", "STARTED"),
    APPLICATION("stopApplication", "in", "STOPPED"),
    {"emr-serverless:startJobRun", .poll = "GetJobRun",
     .poll_parameters = "ApplicationId=in.ApplicationId JobRunId=out.JobRunId", .job = "JobRun",
     .state = "State", .succeeded = "SUCCESS", .failed = "FAILED CANCELLED",
     .stop = "CancelJobRun"},
    {"glue:startJobRun", .result = "JobName=in.JobName", .poll = "GetJobRun",
     .poll_parameters = "JobName=in.JobName RunId=out.JobRunId", .job = "JobRun",
     .state = "JobRunState", .succeeded = "SUCCEEDED",
     .failed = "FAILED STOPPED TIMEOUT ERROR EXPIRED", .stop = "BatchStopJobRun",
     .stop_parameters = "JobName=in.JobName JobRunIds[]=out.JobRunId"},
    {"mediaconvert:createJob", .poll = "GetJob", .poll_parameters = "Id=out.Job.Id",
     .state = "Job.Status", .succeeded = "COMPLETE", .failed = "ERROR CANCELED",
     .stop = "CancelJob"},
    SAGEMAKER_JOB("HyperParameterTuningJob"),
    SAGEMAKER_JOB("LabelingJob"),
    SAGEMAKER_JOB("ProcessingJob"),
    SAGEMAKER_JOB("TrainingJob"),
    SAGEMAKER_JOB("TransformJob"),
    {.name = NULL},
};
